"""Makes the two versions of a real system, and checks that each run has used the right one."""
