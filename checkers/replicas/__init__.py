"""Checkers that compare the replicas of a cluster, using their traces and final reads."""
