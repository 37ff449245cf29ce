"""The example's beanstalkd with an observer.

Its log has no checksums, so it cannot notice damage to a job's body. The jobs are therefore tiny here, and the log
consists of their headers. It is one large file, because an old file that has been compacted holds no job.
"""

from __future__ import annotations

import yaml
from observer import Status, Stream, example, observed


class Probe(Stream):
    def status(self) -> Status:
        self.send(b"stats\r\n")
        size = int(self.line().removeprefix("OK "))
        stats = yaml.safe_load(self.read(size + 2))
        # The uptime is the difference of two readings of the wall clock. Each element has a tube of its own.
        return {"clock": stats["uptime"], "stored": stats["current-tubes"]}


beanstalkd = example("beanstalkd")
beanstalkd.PADDING = "x"
with_small_logs = beanstalkd.command
beanstalkd.command = lambda place: [*with_small_logs(place), "-s1048576"]
globals().update(observed(beanstalkd, {beanstalkd.port: Probe}))
