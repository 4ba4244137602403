"""Types into a real shell: a completed name reaches walrus unchanged in every quoting context, and runs nothing.

The argument names the shell: bash, zsh or fish.
"""
import os
import pty
import select
import shutil
import subprocess
import sys
import tempfile

WALRUS = os.environ['WALRUS']
# Each name with the start of it that is typed.
NAMES = [('a$(touch RAN)', 'a'), ('b`touch RAN`', 'b'), ('c\\\';touch RAN;\'"$(touch RAN)"', 'c'),
         ('d!! *?[x]{1,2} ~#&|<>\\;x', 'd'), ('e=f:g@h \u00e9\u0101$', 'e=f:'), ('f"', 'f'), ("g'", 'g'),
         ('h/$(touch RAN)', 'h/')]
SHELLS = {
    'bash': (['bash', '--norc', '-i'], 'source <(walrus completion bash)', ['', '"', "'", "$'"]),
    'zsh': (['zsh', '-f', '-i'], 'autoload -U compinit; compinit -u -D; source <(walrus completion zsh)',
            ['', '"', "'", "$'"]),
    'fish': (['fish', '--no-config', '-i'], 'walrus completion fish | source', ['', '"', "'"]),
}


class Shell:
    def __init__(self, command):
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            os.execvp(command[0], command)
        self.lines = 0
        self.screen = b''

    def run(self, keys):
        """Types a command and returns what it wrote to the file `out`."""
        self.lines += 1
        os.write(self.terminal, f'{keys} >out; echo end"-"{self.lines}\n'.encode())
        self.screen = b''
        while f'end-{self.lines}\r'.encode() not in self.screen:
            if not select.select([self.terminal], [], [], 60)[0]:
                sys.exit(f'the shell did not finish {keys!r}: {self.screen!r}')
            self.screen += os.read(self.terminal, 65536)
        with open('out', encoding='utf-8') as out:
            return out.read().rstrip('\n')

    def close(self):
        os.close(self.terminal)
        os.waitpid(self.pid, 0)


def offers(*words):
    output = subprocess.check_output([WALRUS, 'complete-words', str(len(words)), 'walrus', *words])
    return [line.split(b'\t')[0] for line in output.splitlines()]


def check_shell(name):
    command, setup, quotes = SHELLS[name]
    cases = [(f'walrus cat {quote}{typed}\t', topic) for quote in quotes for topic, typed in NAMES]
    cases += [(f"walrus cat {prefix}\t", 'h/$(touch RAN)') for prefix in ('h/"', "h/'", '"h"/', 'h/\\$')]
    cases.append(('walrus cursor get a\t-g @bi\t', '0'))
    shell = Shell(command)
    shell.run(setup)
    findings = []
    for keys, wanted in cases:
        got = shell.run(keys)
        if os.path.exists('RAN'):
            os.unlink('RAN')
            findings.append(f'{name}: {keys!r} ran a command')
        elif got != wanted:
            findings.append(f'{name}: {keys!r} gave {got!r}, not {wanted!r}: {shell.screen!r}')
    shell.close()
    return findings


def main(work):
    os.chdir(work)
    os.mkdir('bin')
    os.symlink(WALRUS, 'bin/walrus')
    os.environ.update(PATH=f'{work}/bin:{os.environ["PATH"]}', HOME=work, HISTFILE='/dev/null', TERM='xterm',
                      LC_ALL='C.UTF-8', WALRUS_DATA_DIR=f'{work}/log', WALRUS_FSYNC='none')
    batch = ''.join(f'{topic}\t{topic}\n' for topic, _ in NAMES).encode()
    subprocess.run([WALRUS, 'batch'], input=batch + b'--json\tx\nz\xc2\x9b2J\tx\nz\x9b2J\tx\n', check=True)
    subprocess.run([WALRUS, 'group', 'create', 'billing'], check=True)
    assert offers('cat', 'z') == [], 'a name with a control character is offered'
    assert b'--json' not in offers('cat', ''), 'a name is offered where it would be an option'
    assert offers('cat', '--', '-') == [b'--json']
    return check_shell(sys.argv[1])


if not shutil.which(sys.argv[1]):
    print(f'skipped: no {sys.argv[1]}', file=sys.stderr)
    sys.exit(77)
with tempfile.TemporaryDirectory() as directory:
    sys.exit('\n'.join(main(directory)) or 0)
