"""Steps that the scenarios of gossip share."""

from splitbrain import Stepper


def started(nodes, **config):
    cluster = Stepper("gossip", nodes, config=config)
    cluster.run_for(3)
    return cluster


def ask(cluster, node, **body):
    call = cluster.request(node, body)
    cluster.sync(node)
    return call.reply
