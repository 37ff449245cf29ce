"""Conversations of Raft members, message by message, to be read as text files."""
