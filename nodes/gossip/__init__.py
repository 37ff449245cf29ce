"""Gossip: leaderless membership and replication that stay available during a partition and converge afterwards.

Membership is SWIM (Das, Gupta and Motivala, 2002) with Lifeguard (Dadgar, Phillips and Currey, arXiv 1707.00788);
names and defaults are those of HashiCorp's memberlist. Data are delta-state CRDTs.
"""
