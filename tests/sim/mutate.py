#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Proves that the simulator can see: breaks core and driver in known ways; it has to notice.

    mutate.py --core DIR --include DIR --out DIR --seeds N --leases N [--only NAME,...]
        [--every N] [--cc WORDS] LIBRARY...

A mutant is a file of the core, of the driver (../driver/...) or of the net's rules that the
simulator links (../net/...), with one piece of text replaced (mutants.txt: the mistakes that real
implementations have made). The piece must occur exactly once, blanks aside, so that a mutant cannot
rot into a no-op when the code changes. Only that file is compiled: linked before the libraries, it
stands in for the file of its name. Each mutant is run over some measured and slow worlds
(sim_links.c, sim_slow.c) and over seeds 1 to N, and must fail; the code as it is goes the same way
and must not, but only for the first seeds: other tests run the rest. For mutants named grant-...,
the seeds are those of raft-sim --leases; those named stall-... get only raft-sim --stalls, and
those named votes-... only raft-sim --standbys.
With --every, only each Nth mutant is run, but the pieces of all must occur.
"""

import argparse
import concurrent.futures
import pathlib
import re
import shutil
import subprocess
import sys


FIRST_SEEDS = 100  # they catch most mutants, and take less time than the slow worlds


class Mutant:
    def __init__(self, name, file):
        self.name, self.file, self.old, self.new, self.test = name, file, [], [], ''
        self.simulator = ''


def read_mutants(path):
    """Blocks of `mutant NAME FILE`, then lines `- old` and `+ new`; `#` and blank lines between."""
    mutants = []
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if line.startswith('mutant '):
            _, name, file = line.split()
            mutants.append(Mutant(name, file))
        elif line.startswith('- '):
            mutants[-1].old.append(line[2:])
        elif line.startswith('+ ') or line == '+':
            mutants[-1].new.append(line[2:])
        elif line.startswith('test '):  # only tests/mutants/run.py uses it
            mutants[-1].test = line[5:]
        elif line.startswith('simulator '):  # likewise
            mutants[-1].simulator = line[10:]
        elif line and not line.startswith('#'):
            sys.exit(f'{path}:{number}: not a mutant: {line}')
    return mutants


def mutate(text, mutant):
    words = ' '.join(mutant.old).split()
    pattern = re.compile(r'\s+'.join(re.escape(word) for word in words))
    found = pattern.findall(text)
    if len(found) != 1:
        sys.exit(f'mutant {mutant.name}: its text occurs {len(found)} times in {mutant.file}: '
                 'adapt mutants.txt to the code')
    return pattern.sub(lambda _: '\n'.join(mutant.new), text)


def build(args, name, mutant):
    directory = args.out / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    objects = []
    if mutant:
        source = directory / pathlib.Path(mutant.file).name
        source.write_text(mutate((args.core / mutant.file).read_text(), mutant))
        objects.append(str(source.with_suffix('.o')))
        subprocess.run([*args.cc.split(), '-std=gnu23', '-D_GNU_SOURCE', '-O2', '-w',
                        '-ffunction-sections', f'-I{args.include}', '-c', '-o', *objects,
                        str(source)], check=True)
    binary = directory / 'raft-sim'
    subprocess.run([*args.cc.split(), '-o', str(binary), *objects, '-Wl,--start-group',
                    *args.libraries, '-Wl,--end-group', '-lpthread'], check=True)
    return binary


def hunt(args, name, mutant):
    """The simulator's last words about this mutant, or None if it found nothing."""
    binary = build(args, name, mutant)
    family, last = '--seeds', args.seeds
    if name.startswith('grant-'):
        family, last = '--leases', args.leases
    searches = [['--links', '1-5'], [family, f'1-{FIRST_SEEDS}'], ['--slow', '1-20']]
    if mutant:
        searches.append([family, f'{FIRST_SEEDS + 1}-{last}'])
    if name.startswith('stall-'):
        searches = [['--stalls', '1-20']]
    if name.startswith('votes-'):
        searches = [['--standbys', '1-2000']]
    for worlds in searches:
        run = subprocess.run([str(binary), *worlds], capture_output=True, text=True,
                             errors='replace')
        if run.returncode != 0:
            break
    shutil.rmtree(args.out / name)
    if run.returncode == 0:
        return None
    words = [line for line in (run.stderr + run.stdout).splitlines()
             if line.startswith('seed ') or 'Assertion' in line]
    return ' | '.join(words[-2:]) or f'exit status {run.returncode}'


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument('--core', type=pathlib.Path, required=True)
    parser.add_argument('--include', type=pathlib.Path, required=True)
    parser.add_argument('--out', type=pathlib.Path, required=True)
    parser.add_argument('--seeds', type=int, required=True)
    parser.add_argument('--leases', type=int, required=True)
    parser.add_argument('--cc', default='cc')
    parser.add_argument('--only')
    parser.add_argument('--every', type=int, default=1)
    parser.add_argument('libraries', nargs='+')
    args = parser.parse_args()
    mutants = {m.name: m for m in read_mutants(pathlib.Path(__file__).with_name('mutants.txt'))}
    for mutant in mutants.values():
        mutate((args.core / mutant.file).read_text(), mutant)
    wanted = {'unchanged': None, **dict(list(mutants.items())[::args.every])}
    if args.only:
        wanted = {name: wanted[name] for name in args.only.split(',')}
    missed = []
    with concurrent.futures.ThreadPoolExecutor(max_workers=2) as pool:
        hunts = {name: pool.submit(hunt, args, name, m) for name, m in wanted.items()}
        for name, future in hunts.items():
            words = future.result()
            print(f'{name}: {words or "nothing found"}', flush=True)
            if (words is None) != (wanted[name] is None):
                missed.append(name)
    if missed:
        sys.exit('wrong verdict: ' + ', '.join(missed))


if __name__ == '__main__':
    main()
