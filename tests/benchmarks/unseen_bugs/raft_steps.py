"""Steps that the scenarios of Raft share."""

from nodes.raft.messages import RequestVote
from splitbrain import Stepper

READ = {"type": "read", "key": 0}


def write(value):
    return {"type": "write", "key": 0, "value": value}


def ask(cluster, node, body, *reachable):
    call = cluster.request(node, body)
    cluster.settle(*reachable)
    return call.reply


def started(**config):
    cluster = Stepper("raft", config=config)
    cluster.fire("n0", "election")
    cluster.run_for(0.2)
    assert ask(cluster, "n0", write(1)) == {"type": "write_ok"}
    return cluster


def campaign(cluster, node, supporter):
    """Win the pre-vote, and return the request for the supporter's vote."""
    cluster.fire(node, "election")
    cluster.deliver(node, supporter)
    cluster.deliver(supporter, node)
    cluster.sync(node)
    (request,) = cluster.take(node, supporter, RequestVote)
    cluster.take()
    return [request]
