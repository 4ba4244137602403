#!/usr/bin/env python3
"""walrus-cli succeeds only if the reply is one that the protocol allows for the request."""
import socket
import struct
import subprocess
import sys

CASES = [
    ("put t x", b"OK", True), ("put t x", b"EMPTY", False), ("put t x", b"OKAY", False), ("put t x", b"", False),
    ("put t x", b"\x01\0\0\0\0\0\0\0invalid greeting", False), ("put t x", b"ERR full", False),
    ("register t", b"OK", True), ("register t", b"{}", False),
    ("get t", b"OK x", True), ("get t", b"OK ", True), ("get t", b"EMPTY", True), ("get t", b"x", False),
    ("state t", b'{"n":18446744073709551615}', True), ("state t", b"OK", False),
    ("metrics", b'{\n  "id": 1\n}', True), ("metrics", b'{"id":', False),
]


def run(listener, words, reply, in_shell):
    verb, *rest = words.split()
    command = [sys.argv[1], "--addr", f"127.0.0.1:{listener.getsockname()[1]}"] + ([] if in_shell else [verb, *rest])
    line = " ".join([verb.upper(), *rest]) + "\n" if in_shell else ""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
        client.stdin.write(line.encode())
        client.stdin.close()
        with listener.accept()[0] as connection:
            connection.recv(struct.unpack("<I", connection.recv(4, socket.MSG_WAITALL))[0], socket.MSG_WAITALL)
            connection.sendall(struct.pack("<I", len(reply)) + reply)
            return client.stdout.read(), client.stderr.read(), client.wait()


def main():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for words, reply, is_good in CASES:
            for in_shell in (False, True):
                out, said, code = run(listener, words, reply, in_shell)
                if (code, said) != (0, b"") if is_good else (code, out) != (1, b"") or not said:
                    sys.exit(f"{words}, reply {reply!r}, shell {in_shell}: exit code {code}, {out!r}, {said!r}")


if __name__ == "__main__":
    main()
