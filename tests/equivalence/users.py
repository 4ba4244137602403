"""The users, and the long-lived process that makes the calls of one of them on one side."""
import collections
import json
import os
import pathlib
import select
import shutil
import subprocess
import sys

from support.checks import PATIENCE_SECONDS, expect
from support.programs import WALRUS


# A user with rights has a credential. "guest" is ann with a credential that has her uid, and a remote mount of her own.
# "former" has the credential that "app" had before the last revocation.
Identity = collections.namedtuple("Identity", "uid rights")
USERS = {"root": Identity(0, None), "ann": Identity(1001, None), "bob": Identity(1002, None),
         "guest": Identity(1001, "read,write,admin"), "app": Identity(0, "read,write"), "reader": Identity(0, "read"),
         "former": Identity(0, "")}


def programs():
    walrus = pathlib.Path(shutil.which(WALRUS))
    built = walrus.parent / "client" / "walrus-cli"
    return walrus, built if built.exists() else walrus.with_name("walrus-cli")


class User:
    def __init__(self, name):
        self.name, self.remark = name, ""
        descriptors = [os.open(program, os.O_RDONLY) for program in programs()]
        command = [sys.executable, "-SB", pathlib.Path(__file__).with_name("calls.py"), USERS[name].uid, *descriptors]
        self.process = subprocess.Popen([str(word) for word in command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        pass_fds=descriptors, start_new_session=True)
        for descriptor in descriptors:
            os.close(descriptor)

    def send(self, call, arguments):
        self.process.stdin.write(json.dumps([call, arguments]).encode() + b"\n")
        self.process.stdin.flush()

    def has_answered(self, seconds):
        return bool(select.select([self.process.stdout], [], [], seconds)[0])

    def receive(self):
        expect(self.has_answered(PATIENCE_SECONDS), f"a call of {self.name} hangs")
        result, self.remark = json.loads(self.process.stdout.readline())
        return result

    def call(self, call, *arguments):
        self.send(call, arguments)
        return self.receive()

    def kill(self):
        """Also kills the command that the user runs. reap() must follow."""
        os.killpg(self.process.pid, 9)

    def reap(self):
        self.process.communicate(timeout=PATIENCE_SECONDS)
