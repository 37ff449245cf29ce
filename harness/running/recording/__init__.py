"""Records a run's operations, and measures its outages and its use of the machine."""
