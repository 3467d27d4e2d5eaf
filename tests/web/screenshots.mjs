// Regenerates dashboard.png and report.png for the manual:
//   NODE_PATH=build/npm/node_modules node tests/web/screenshots.mjs build/capstan docs
// The pages use the font Inter if it is installed (Debian: fonts-inter). With --all, the script
// also saves both pages in full at 1440 and 390 px, light and dark.
import { execFileSync, execSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const [program, directory, option] = process.argv.slice(2);
if (!directory || (option && option !== '--all')) {
  console.error('usage: screenshots.mjs PROGRAM DIRECTORY [--all]');
  process.exit(2);
}
const { chromium } = createRequire(import.meta.url)('playwright-core');
const browser = await chromium.launch({
  executablePath: execSync('command -v chromium').toString().trim(),
  args: ['--disable-background-networking', '--disable-component-update'],
});

// Saves the page down to the element `last`.
async function save(page, name, last) {
  const { y, height } = await page.locator(last).boundingBox();
  const clip = { x: 0, y: 0, width: page.viewportSize().width, height: y + height + 11 };
  await page.screenshot({ path: join(directory, `${name}.png`), fullPage: true, clip });
  for (const width of option ? [1440, 390] : []) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme });
      await page.waitForTimeout(1000);
      const path = join(directory, `${name}-${width}-${colorScheme}.png`);
      await page.screenshot({ path, fullPage: true });
    }
  }
  await page.close();
}

async function saveDashboard() {
  const demo = spawn(program, ['demo', '--load=60'], { stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(demo, 'exit');
  try {
    let url;
    for await (const line of createInterface({ input: demo.stdout })) {
      url = line.match(/http:\S+/)?.[0];
      if (url) break;
    }
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(url);
    await page.waitForTimeout(44e3); // the charts show one minute
    await page.locator('#cut').click();
    await page.waitForTimeout(18e3);
    await save(page, 'dashboard', '#nodes');
  } finally {
    demo.stdin.end();
    await exited;
  }
}

async function saveReport() {
  const out = mkdtempSync(join(tmpdir(), 'report-'));
  try {
    execFileSync(program, ['compare', `--out=${out}`]);
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
    await page.goto(`file://${out}/${readdirSync(out).find((name) => name.endsWith('.html'))}`);
    await save(page, 'report', 'header');
  } finally {
    rmSync(out, { recursive: true });
  }
}

try {
  await saveDashboard();
  await saveReport();
} finally {
  await browser.close();
}
