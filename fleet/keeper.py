"""The released name of ``fleet.lease_renewal``. It is a file because a client needs no package besides ``fleet``."""

from fleet.lease_renewal import *  # noqa: F403
from fleet.lease_renewal import LeaseRenewer

Keeper = LeaseRenewer
