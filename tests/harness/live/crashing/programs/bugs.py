"""Crashes in the way that its argument names."""

import ctypes
import faulthandler
import json
import os
import sys
import threading


def apply():
    return {}[f"key {os.getpid()}"]


def load():
    return json.loads(" " * (os.getpid() % 100))


def thread():
    threading.Thread(target=apply).start()


def peek():
    faulthandler.enable()
    ctypes.string_at(8)


globals()[sys.argv[1]]()
