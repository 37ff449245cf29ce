"""The fault interfaces (nemeses/port.py) that the simulator has."""

from harness.planning.support import ALWAYS, IF_DECLARED, IF_UPGRADED, Support
from nemeses.port import (
    ByzantinePort,
    ClockPort,
    CorePort,
    DataPort,
    DiskPort,
    MembershipPort,
    NetworkPort,
    PowerPort,
    ProcessPort,
    ResourcePort,
    TrafficPort,
)
from nemeses.types.step import StepPort
from nemeses.types.upgrade import UpgradePort

SIMULATOR = Support(
    {
        ProcessPort: ALWAYS,
        NetworkPort: ALWAYS,
        TrafficPort: ALWAYS,
        ClockPort: ALWAYS,
        PowerPort: ALWAYS,
        DataPort: ALWAYS,
        DiskPort: ALWAYS,
        ResourcePort: ALWAYS,
        ByzantinePort: ALWAYS,
        CorePort: ALWAYS,
        StepPort: ALWAYS,
        MembershipPort: IF_DECLARED,
        UpgradePort: IF_UPGRADED,
    }
)
