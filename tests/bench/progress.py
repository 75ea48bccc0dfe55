"""Progress lines with the time since the command started."""

import os
import time


def say(text):
    # The environment carries the start to the processes of the sections.
    began = float(os.environ.setdefault("BENCH_BEGAN", str(time.time())))
    print(f"[{minutes(time.time() - began):>5}] {text}", flush=True)


def minutes(seconds):
    return "{}:{:02}".format(*divmod(round(seconds), 60))
