"""Forwards Ethernet frames between two interfaces after a delay.

Usage: slow_link.py INTERFACE INTERFACE SECONDS [--foreground]

The kernel's netem does the same, but not every kernel has it.
"""

import collections
import contextlib
import os
import select
import socket
import sys
import time

ETH_P_ALL, SOL_PACKET, PACKET_VNET_HDR = 3, 263, 15
SO_SNDBUFFORCE, SO_RCVBUFFORCE = 32, 33


def attach(interface):
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    port.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)  # keeps offloaded checksums valid
    for option in SO_SNDBUFFORCE, SO_RCVBUFFORCE:  # only a queueing discipline should drop frames
        with contextlib.suppress(PermissionError):
            port.setsockopt(socket.SOL_SOCKET, option, 32 << 20)
    port.bind((interface, ETH_P_ALL))
    return port


def forward(left, right, delay):
    queue = collections.deque()
    while True:
        wait = max(queue[0][0] - time.monotonic(), 0) if queue else None
        for port in select.select([left, right], [], [], wait)[0]:
            frame, (_, _, kind, _, _) = port.recvfrom(1 << 17)
            if kind != socket.PACKET_OUTGOING:
                queue.append((time.monotonic() + delay, left if port is right else right, frame))
        while queue and queue[0][0] <= time.monotonic():
            _, port, frame = queue.popleft()
            with contextlib.suppress(OSError):  # the queueing discipline has dropped it
                port.send(frame)


if __name__ == "__main__":
    ports = attach(sys.argv[1]), attach(sys.argv[2])
    if sys.argv[4:] == ["--foreground"]:
        forward(*ports, float(sys.argv[3]))
    elif os.fork() == 0:
        os.closerange(0, 3)
        forward(*ports, float(sys.argv[3]))
