// Types what the console blocks of a page say, in their order, to real nodes, and holds the answers to
// the page.
//
//   node tests/pages/check.mjs PROGRAM PAGE...
//
//   $ LINE, n1$ LINE     at a shell, of that machine; > goes on with it
//   cp> LINE, ap> LINE   at the prompt of the demo that a shell has started
//
// Numbers, times, ids and who leads are free; … is anything. An id of the page stands for what was seen in
// its place, also in later lines. Nodes take a moment to notice a cut, so a line is typed again until its
// answer fits. Other blocks whose first line is "# /FILE" are files that every machine has.
// "# NAME.toml" and "-- NAME.lua" name files in its working directory. A page ends at its first failure.
// A page with the line "<!-- continues NAME.md -->" runs after that page, on its machines.
// `capstan compare` must use simulated time. It runs once, and only the suite's timeout limits it.
//
// A machine is a directory and an address: /etc is etc in that, and 10.0.0.1 one of loopback's, as 127.0.0.1 is. What else it
// needs is in tests/pages/machine.
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const kPatience = 60_000;
const kRetryDelay = 200;
const isSimulation = (line) => line.includes('capstan compare ');
const network = `127.${1 + (process.pid % 250)}.0.`;
const here = import.meta.dirname ?? dirname(new URL(import.meta.url).pathname);

// A program that takes lines. After each it is given one more, whose answer shows that the first is over.
class Talker {
  constructor(command, args, options, over, answer) {
    this.over = over;
    this.answer = answer;
    this.said = '';
    this.child = spawn(command, args, { ...options, stdio: ['pipe', 'pipe', 'pipe'], detached: true });
    this.child.on('exit', () => { this.ended = true; this.wake?.(); });
    for (const out of [this.child.stdout, this.child.stderr]) {
      out.setEncoding('utf8').on('data', (text) => { this.said += text; this.wake?.(); });
    }
    this.child.stdin.on('error', () => {});
  }
  async type(line) {
    this.said = '';
    this.child.stdin.write(`${line}\n${this.over}\n`);
    const until = isSimulation(line) ? Infinity : Date.now() + 60_000;
    let found;
    while (!(found = this.said.match(this.answer)) && !this.ended && Date.now() < until) {
      await new Promise((wake) => { this.wake = wake; setTimeout(wake, 1000); });
    }
    return this.said.slice(0, found?.index).trimEnd();
  }
  end() {
    try { process.kill(-this.child.pid, 'SIGKILL'); } catch { /* it has ended */ }
  }
}

const kId = /\bn\d+:\d+:\d+\b|\b[0-9a-f]{16}\b/;
const kTime = /(?:\d+(?:\.\d+)? (?:µs|ms|s|min) *)+/;
// What may be otherwise than on the page, and what may stand there.
const kFree = [
  [/(?<=^|\n)\d+(?=\n|$)/], // alone on its line it is the value of a key, and must be that
  [kId, `(${kId.source})`],
  [kTime, kTime.source],
  [/\d+(?:\.\d+)?/, '\\d+(?:\\.\\d+)?'],
  [/\b(?:leader|follower)\b/, '(?:leader|follower)'],
  [/\s*…\s*/, '[^]*'],
  [/ +/, ' +'],
];
const kPiece = new RegExp(kFree.map(([free]) => `(${free.source})`).join('|'), 'g');
const escaped = (text) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

function shape(page) {
  let pattern = '', end = 0;
  for (const piece of page.matchAll(kPiece)) {
    const which = piece.slice(1).findIndex((part) => part !== undefined);
    pattern += escaped(page.slice(end, piece.index)) + (kFree[which][1] ?? piece[0]);
    end = piece.index + piece[0].length;
  }
  return new RegExp(`^${pattern}${escaped(page.slice(end))}$`);
}

function withEarlierPages(path) {
  const text = readFileSync(path, 'utf8');
  const [, earlier] = text.match(/^<!-- continues (\S+) -->$/m) ?? [];
  return earlier ? withEarlierPages(join(dirname(path), earlier)) + text : text;
}

class Page {
  constructor(program, path) {
    this.program = program;
    this.path = path;
    this.root = mkdtempSync(join(tmpdir(), 'capstan-page-'));
    this.shells = new Map();
    this.ids = new Map();
    this.passed = this.failed = 0;
    // The disk of a test may be small.
    const small = { CAPSTAN_FREE_BYTES_MIN: '1MiB', CAPSTAN_WAL_SEGMENT_BYTES: '1MiB' };
    this.environment = { ...process.env, ...small, NO_COLOR: '1' };
  }

  // What stands on the page, for the machine it is typed at.
  here(text) {
    const local = text.replaceAll(/\b(?:10|127)\.0\.0\./g, network).replaceAll('/usr/bin/', 'bin/')
      .replaceAll(/(?<![\w.])\/(?=(etc|var)\/)/g, '');
    return local.replaceAll(new RegExp(kId, 'g'), (written) => this.ids.get(written) ?? written);
  }

  shell(name) {
    if (this.shells.has(name)) return this.shells.get(name);
    const home = join(this.root, name || 'here');
    mkdirSync(join(home, 'bin'), { recursive: true });
    for (const as of ['bin/capstan', 'run']) symlinkSync(this.program, join(home, as));
    for (const tool of ['chown', 'journalctl', 'scp', 'sudo', 'systemctl']) {
      symlinkSync(join(here, 'machine'), join(home, 'bin', tool));
    }
    symlinkSync('/usr/bin/redis-check-rdb', join(home, 'bin/redis-server')); // Debian ships one program for both
    for (const [path, text] of this.files) {
      mkdirSync(dirname(join(home, path)), { recursive: true });
      writeFileSync(join(home, path), this.here(text));
    }
    const path = `${home}/bin:${process.env.PATH}`;
    const env = { ...this.environment, HOME: home, TMPDIR: home, PATH: path };
    const shell = new Talker('sh', [], { cwd: home, env }, '} 2>&1 </dev/null; echo "<over>"', /<over>\n/);
    this.shells.set(name, shell);
    return shell;
  }

  async answer(prompt, line) {
    const [, name] = prompt.match(/^(\w*)\$$/) ?? [];
    if (name === undefined) return this.demo.type(line);
    const shell = this.shell(name);
    const [demo] = line.match(/ demo(?: --\S+)*$/) ?? [];
    if (!demo) return shell.type(`{ ${line}`);
    if (!this.demo || this.demo.ended) {
      const env = { ...this.environment, TMPDIR: this.root };
      const run = ['-c', `exec "$0"${demo} --keep-going 2>&1`, this.program];
      this.demo = new Talker('sh', run, { env }, 'version', /^capstan \d+\.\d+\.\d+\n/m);
    }
    return this.demo.type('');
  }

  async step(prompt, line, wanted) {
    const until = Date.now() + kPatience;
    let said, found;
    do {
      said = await this.answer(prompt, this.here(line));
      found = said.match(shape(wanted));
      if (!found) await sleep(kRetryDelay);
    } while (!found && !isSimulation(line) && Date.now() < until);
    if (found) {
      this.passed += 1;
      (wanted.match(new RegExp(kId, 'g')) ?? []).forEach((id, i) => this.ids.set(id, found[i + 1]));
    } else {
      this.failed += 1;
      console.log(`${this.path}: ${prompt} ${line}\n--- the page has\n${wanted}\n--- the program says\n${said}\n`);
      for (const name of prompt.endsWith('$') ? this.shells.keys() : []) {
        const journal = join(this.root, name || 'here', 'journal');
        const last = existsSync(journal) ? readFileSync(journal, 'utf8').trimEnd().split('\n').slice(-8) : [];
        for (const one of last) console.log(`${name}: ${one}`);
      }
    }
  }

  async check() {
    const blocks = [...withEarlierPages(this.path).matchAll(/^```(\w+)\n([^]*?)^```$/gm)];
    this.files = blocks.map(([, , text]) => text.match(/^(?:#|--) (\/\S+|\w+\.(?:lua|toml))\n/)).filter(Boolean)
      .map((first) => [first[1], first.input]);
    const unit = readFileSync(join(here, '../../deploy/capstan.service'), 'utf8');
    this.files.push(['/usr/lib/systemd/system/capstan.service', unit]);
    // A step may copy files to a machine before the first line is typed there.
    for (const [text] of blocks) for (const [, name] of text.matchAll(/^(\w+)\$ /gm)) this.shell(name);
    const steps = /^(\w*\$|[ac]p>) (.*\n(?:> .*\n)*)((?:(?!\w*\$ |[ac]p> ).*\n)*)/gm;
    for (const [, kind, text] of blocks) {
      if (kind !== 'console') continue;
      for (const [, prompt, line, wanted] of text.matchAll(steps)) {
        await this.step(prompt, line.trimEnd().replaceAll('\n> ', '\n'), wanted.trimEnd());
        if (this.failed > 0) return;
      }
    }
  }

  end() {
    this.demo?.end();
    for (const shell of this.shells.values()) shell.end();
    rmSync(this.root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}

const [program, ...paths] = process.argv.slice(2);
let passed = 0, failed = 0;
process.on('SIGTERM', () => process.exit(143));
for (const path of paths) {
  const page = new Page(realpathSync(program), path);
  process.once('exit', () => page.end()); // whatever ends it
  await page.check();
  page.end();
  passed += page.passed;
  failed += page.failed;
}
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
