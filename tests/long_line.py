"""Carries frames between two taps, late and not always: long_line.py TAP TAP SECONDS SHARE_LOST.

It stands for the queueing discipline netem, which many kernels lack. It ends when its input does.
"""

import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TAP, IFF_NO_PI = 0x0002, 0x1000


def attach(name: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI))
    return tap


def main() -> None:
    left, right = attach(sys.argv[1]), attach(sys.argv[2])
    delay, share_lost = float(sys.argv[3]), float(sys.argv[4])
    chance, numbers = random.Random(1), itertools.count()
    under_way: list[tuple[float, int, int, bytes]] = []
    while True:
        timeout = max(0.0, under_way[0][0] - time.monotonic()) if under_way else None
        for ready in select.select([left, right, 0], [], [], timeout)[0]:
            if ready == 0:
                return
            frame = os.read(ready, 65536)
            if chance.random() >= share_lost:
                target = right if ready == left else left
                heapq.heappush(under_way, (time.monotonic() + delay, next(numbers), target, frame))
        while under_way and under_way[0][0] <= time.monotonic():
            _, _, target, frame = heapq.heappop(under_way)
            os.write(target, frame)


main()
