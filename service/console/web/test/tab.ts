import assert from 'node:assert/strict';
import { test } from 'node:test';
import axe from 'axe-core';
import type { Locator, Page } from 'playwright-core';
import { browser, patience, rootToken, server } from './world';

const desktop = { width: 1440, height: 900 };
const phone = { width: 375, height: 740 };
const screenshots = process.env.KALAM_SCREENSHOTS;

/** A browser tab, operated through roles and labels as a user would. */
export class Tab {
  constructor(readonly page: Page) {}

  /** The uppermost dialog, or else the page. */
  get top(): Locator {
    return this.page.locator('body, dialog[open]').last();
  }

  async go(route: string, url = server.url): Promise<void> {
    await this.page.goto(`${url}/console/#${route}`);
  }

  async see(text: string | RegExp, within = this.top): Promise<void> {
    await within.getByText(text).filter({ visible: true }).first().waitFor();
  }

  async gone(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor({ state: 'detached' });
  }

  button(name: string | RegExp, within = this.top): Locator {
    return within.getByRole('button', { name, exact: true });
  }

  async click(name: string | RegExp, within = this.top): Promise<void> {
    await this.button(name, within).click();
  }

  async follow(name: string): Promise<void> {
    await this.page.getByRole('link', { name, exact: true }).click();
  }

  row(hasText: string | RegExp): Locator {
    return this.top.locator('tbody tr', { hasText }).first();
  }

  async fill(fields: Record<string, string | boolean>, within = this.top): Promise<void> {
    for (const [label, value] of Object.entries(fields)) {
      const field = within.getByLabel(label, { exact: true });
      if (typeof value === 'boolean') await field.setChecked(value);
      else if (await field.evaluate((element) => element.tagName === 'SELECT')) await field.selectOption(value);
      else await field.fill(value);
    }
  }

  /** Fills in a dialog, submits it, and waits until it has closed. */
  async submit(action: string, fields: Record<string, string | boolean> = {}): Promise<void> {
    await this.page.locator('dialog').first().waitFor();
    await this.fill(fields);
    await this.click(action);
    await this.page.locator('dialog').first().waitFor({ state: 'detached' });
  }

  async type(sql: string): Promise<void> {
    await this.page.getByRole('textbox', { name: 'SQL' }).press('Control+a');
    await this.page.keyboard.insertText(sql);
  }

  async run(sql: string): Promise<void> {
    await this.type(sql);
    await this.page.keyboard.press('Control+Enter');
  }

  async drop(name: string, content: Buffer): Promise<void> {
    await this.button('Import').waitFor();
    const dataTransfer = await this.page.evaluateHandle(
      ({ name, base64 }) => {
        const transfer = new DataTransfer();
        transfer.items.add(new File([Uint8Array.from(atob(base64), (c) => c.charCodeAt(0))], name));
        return transfer;
      },
      { name, base64: content.toString('base64') },
    );
    await this.page.getByRole('heading', { level: 1 }).dispatchEvent('drop', { dataTransfer });
  }

  /** Checks accessibility and width: light on a desktop, and dark on a phone. */
  async audit(name: string): Promise<void> {
    const { page } = this;
    await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
    if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axe.source);
    for (const [colorScheme, size] of [
      ['dark', phone],
      ['light', desktop],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.waitForFunction((scheme) => document.documentElement.style.colorScheme === scheme, colorScheme);
      if (screenshots && size === phone) await page.screenshot({ path: `${screenshots}/${name}-dark.png` });
      await page.setViewportSize(size);
      const violations = await page.evaluate<axe.Result[]>(
        'axe.run({ resultTypes: ["violations"], preload: false }).then((r) => r.violations)',
      );
      if (screenshots) await page.screenshot({ path: `${screenshots}/${name}${size === phone ? '-phone' : ''}.png` });
      const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
      assert.deepEqual(
        serious.map(
          ({ id, nodes }) => `${name}, ${colorScheme}: ${id}: ${nodes[0]?.html}: ${nodes[0]?.failureSummary}`,
        ),
        [],
      );
      await page.waitForFunction(() =>
        [...document.querySelectorAll('html, main, dialog, .content')].every(
          (box) => box.scrollWidth <= box.clientWidth,
        ),
      );
    }
  }
}

interface Options {
  signedIn?: boolean;
  /** The failed requests that the test provokes. Chromium logs each of them as an error. */
  provokes?: RegExp;
}

/** Declares a test with its own tab. It fails on a console error, which includes CSP violations. */
export function scenario(name: string, { signedIn = true, provokes }: Options, run: (tab: Tab) => Promise<void>): void {
  test(name, { timeout: 5 * patience }, async () => {
    const context = await browser.newContext({
      viewport: desktop,
      reducedMotion: 'reduce',
      timezoneId: 'Asia/Tokyo',
      permissions: ['clipboard-read', 'clipboard-write'],
    });
    context.setDefaultTimeout(patience);
    const errors: string[] = [];
    const failed: string[] = [];
    context.on('requestfailed', (request) => failed.push(`${request.url()}: ${request.failure()?.errorText}`));
    context.on('weberror', (event) => errors.push(String(event.error().stack)));
    context.on('console', (message) => {
      const expected =
        /^(Failed to load resource|WebSocket connection)/.test(message.text()) && provokes?.test(message.text());
      if (message.type() === 'error' && !expected) errors.push(`${message.text()} ${message.location().url}`);
    });
    if (signedIn)
      await context.addInitScript((token) => location.host && sessionStorage.setItem('kalam.token', token), rootToken);
    const tab = new Tab(await context.newPage());
    try {
      await run(tab);
      assert.deepEqual(errors, []);
    } catch (error) {
      const text = await tab.top.innerText().catch(String); // the page may have crashed
      console.log(`${name}: the page shows ${JSON.stringify(text.slice(0, 900))}`, errors, failed.slice(-10));
      throw error;
    } finally {
      await context.close();
    }
  });
}
