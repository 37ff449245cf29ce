"""The guarantee table: each workload is run on a correct service, and on that service broken in general ways."""
