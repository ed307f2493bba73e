// user.mjs: a user of the console in Chromium, who finds things by their labels.
//
// If SCREENSHOTS names a directory, `inspect` writes pictures of the view there: light, dark and narrow.
// PATIENCE_MS is how long a step waits (60,000).
// The functions that tab.run gets are evaluated in the page, which defines these names:
/* global addEventListener, DataTransfer, document, location, window */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Tab } from '../chromium.mjs';
import { sleep } from '../peer.mjs';

export { shell } from './shell.mjs';

const PATIENCE_MS = Number(process.env.PATIENCE_MS ?? 60000);

// Waits until `check` passes, and returns its result.
export async function soon(what, check) {
    for (let end = Date.now() + PATIENCE_MS, pause = 10; ; pause = Math.min(2 * pause, 200)) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > end)
                throw new Error(`${what}: ${error.message}`, { cause: error });
        }
        await sleep(pause);
    }
}

// Runs in the page. Returns each box whose content is too wide, with its widths and the first elements that stick out.
function findCutOff() {
    const label = (e) => `${e.localName}.${e.className}: ${e.textContent.slice(0, 80)}`;
    return [document.documentElement, ...document.querySelectorAll('.rows, .card, dialog')].filter((box) => box.scrollWidth > box.clientWidth + 1)
        .map((box) => {
            const edge = box.getBoundingClientRect().left + box.clientLeft + box.clientWidth + 1;
            const outside = [...box.querySelectorAll('*')].filter((e) => e.getBoundingClientRect().right > edge).slice(0, 5).map(label);
            return { box: label(box), width: box.clientWidth, content: box.scrollWidth, outside };
        });
}

export class User {
    // Gets each command that the console has shown for a change that the user then makes.
    onCommand = async () => {};

    static async open(flags) {
        const user = new User();
        user.tab = await Tab.open(flags);
        user.downloads = join(user.tab.folder, 'downloads');
        mkdirSync(user.downloads);
        await user.tab.send('Page.enable');
        await user.tab.send('Page.setDownloadBehavior', { behavior: 'allow', downloadPath: user.downloads });
        await user.tab.send('Page.addScriptToEvaluateOnNewDocument', {
            source: 'window.violations = []; addEventListener("securitypolicyviolation", (e) => violations.push(e.violatedDirective));',
        });
        await user.tab.resize(1280, 800);
        return user;
    }

    // Loads the page anew, which forgets the login.
    async visit(url) {
        await this.tab.visit('about:blank');
        // A page with unsaved text asks first, and is left only after the answer.
        await soon('the empty page', async () => assert.equal(await this.tab.run(() => location.href), 'about:blank'));
        await this.tab.visit(url);
        await soon(url, async () => assert(await this.tab.run(() => location.href !== 'about:blank' && document.readyState === 'complete')));
    }

    go(page, params = {}) {
        return this.tab.run((hash) => new Promise((done) => {
            addEventListener('hashchange', () => done(), { once: true });
            if (location.hash === hash)
                window.dispatchEvent(new Event('hashchange'));
            location.hash = hash;
        }), `#${page}${Object.keys(params).length > 0 ? '?' : ''}${new URLSearchParams(params)}`);
    }

    texts = (selector) => this.tab.run((s) => [...document.querySelectorAll(s)].map((e) => e.textContent), selector);

    // `expected` is a pattern or a part of the text.
    sees(expected, selector = 'body') {
        return soon(`${expected} in ${selector}`, async () => {
            const text = (await this.texts(selector)).join('\n');
            assert(typeof expected === 'string' ? text.includes(expected) : expected.test(text), `${text}\n${await this.texts('.notice')}`.slice(0, 3000));
        });
    }

    lists = (selector, expected) => soon(selector, async () => assert.deepEqual(await this.texts(selector), expected));

    // Clicks the first enabled control with this text, in the dialog if one is open. `row` is a part of its line's text.
    click(label, row = '') {
        return soon(`a click on ${label} ${row}`, () => this.tab.run(async (l, r) => {
            const scope = document.querySelector('dialog') ?? document.body;
            const target = [...scope.querySelectorAll('a, button:enabled, summary')]
                .find((e) => e.textContent === l && e.checkVisibility() && (e.closest('tr, details') ?? e).textContent.includes(r));
            const arrived = target.href !== undefined && target.hash !== location.hash && new Promise((done) => addEventListener('hashchange', done, { once: true }));
            target.click();
            await arrived;
        }, label, row));
    }

    // Opens the line of a message.
    expand = (part) => soon(`the message ${part}`, () => this.tab.run((p) =>
        [...document.querySelectorAll('.messages summary')].find((e) => e.textContent.includes(p)).click(), part));

    // Fills in fields by their names. A file is { name, bytes }.
    async fill(values) {
        for (const [name, value] of Object.entries(values)) {
            await this.#counted();
            await soon(`the field ${name}`, () => this.tab.run((n, v) => {
                const field = (document.querySelector('dialog') ?? document).querySelector(`[name="${n}"]:enabled`);
                if (typeof v === 'string') {
                    field.value = v;
                } else {
                    const files = new DataTransfer();
                    files.items.add(new File([Uint8Array.from(atob(v.base64), (letter) => letter.charCodeAt(0))], v.name));
                    field.files = files.files;
                }
                field.focus();
                field.dispatchEvent(new Event('input', { bubbles: true }));
            }, name, typeof value === 'string' ? value : { name: value.name, base64: Buffer.from(value.bytes).toString('base64') }));
        }
    }

    // Waits until a dialog has counted what it would destroy, which can withdraw a confirmation.
    #counted = () => this.lists('dialog [aria-busy]', []);

    valueOf = (name) => soon(`the field ${name}`, () => this.tab.run((n) => document.querySelector(`[name="${n}"]`).value, name));

    consent = () => soon('the consent', () => this.tab.run(() => document.querySelector('.consent:not([hidden]) input').click()));

    async press(key, { ctrl = false } = {}) {
        const [windowsVirtualKeyCode, text] = { Enter: [13, '\r'], Tab: [9], Escape: [27], '/': [191, '/'] }[key], modifiers = ctrl ? 2 : 0;
        await this.tab.send('Input.dispatchKeyEvent', { type: 'keyDown', key, windowsVirtualKeyCode, modifiers, text: ctrl ? undefined : text });
        await this.tab.send('Input.dispatchKeyEvent', { type: 'keyUp', key, windowsVirtualKeyCode, modifiers });
    }

    // Clicks with the mouse. The second click of a double click has a `clickCount` of 2.
    async clickAt(selector, clickCount) {
        const [x, y] = await this.tab.run((s) => {
            document.querySelector(s).scrollIntoView({ block: 'center' });
            const box = document.querySelector(s).getBoundingClientRect();
            return [box.x + 8, box.y + box.height / 2];
        }, selector);
        for (const type of ['mousePressed', 'mouseReleased'])
            await this.tab.send('Input.dispatchMouseEvent', { type, x, y, button: 'left', clickCount });
    }

    // Stops the polls, as in a tab in the background, until the page is loaded again.
    hide = () => this.tab.run(() => void Object.defineProperty(document, 'hidden', { value: true }));

    // Passes the page's replies of the JetStream API through `change(endpoint, reply)`, which runs in the page.
    rewriteReplies = (change) => this.tab.run(`async () => {
        const { prototype } = (await import('./nats/jetstream.js')).JetStream, { call } = prototype;
        prototype.call = async function (...request) { return (${change})(request[0], await call.apply(this, request)); };
    }`);

    // Sends a form, waits for its report, and passes its command on. With `name`, the form must insist on that name.
    async commit(verb, report, name) {
        await this.sees(verb, '.actions.end .primary'); // Some dialogs open only after a request.
        const form = (await this.texts('dialog')).length > 0 ? 'dialog' : 'main form';
        const isBlocked = () => this.tab.run((f) => document.querySelector(`${f} .actions.end .primary`).disabled, form);
        await this.#counted();
        assert.equal(await isBlocked(), name !== undefined, `whether ${verb} asks for a name`);
        if (name !== undefined)
            await this.fill({ confirmation: name });
        const [command] = await this.texts(`${form} .command pre`);
        await this.tab.run(() => document.getElementById('toasts').replaceChildren());
        await this.click(verb);
        await this.sees(report, '#toasts');
        await this.lists('dialog', []);
        await this.onCommand(command);
        return command;
    }

    async signIn(url, values, method = 'Password') {
        await this.visit(url);
        await this.click(method);
        await this.fill(values);
        await this.click('Sign in');
        await this.sees('connected', 'header');
    }

    async downloaded(name) {
        const path = join(this.downloads, name);
        // Chromium reserves the name with an empty file, and then renames the complete download to it.
        await soon(`the download of ${name}`, async () => assert(statSync(path).size > 0));
        const bytes = readFileSync(path);
        rmSync(path);
        return bytes;
    }

    // Makes all panels load their data, and waits until they have drawn it.
    refresh = () => this.tab.run(() => import('./ui/panel.js').then((panel) => panel.refresh()));

    // Only takes the pictures.
    async shoot(name) {
        const directory = process.env.SCREENSHOTS;
        for (const [look, width] of directory ? [['dark', 1280], ['narrow', 375], ['light', 1280]] : []) {
            await this.tab.resize(width, 800);
            await this.tab.run(() => document.getElementById('toasts')?.replaceChildren());
            await this.tab.send('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value: look === 'dark' ? 'dark' : 'light' }] });
            writeFileSync(join(directory, `${name}-${look}.png`), await this.tab.screenshot());
        }
    }

    // Checks that nothing is cut off, that no text has become an element or has run, and that the page has had no error.
    async inspect(name) {
        await this.lists('[aria-busy]', []);
        await this.shoot(name);
        for (const [look, width] of [['narrow', 375], ['light', 1280]]) {
            await this.tab.resize(width, 800);
            assert.deepEqual(await this.tab.run(findCutOff), [], `${name} is cut off (${look})`);
        }
        assert.deepEqual(await this.tab.run(() => [document.querySelectorAll('img:not(.brand img), u').length, window.hit ?? 0, window.violations]), [0, 0, []]);
        assert.doesNotMatch((await this.texts('body'))[0], /undefined|NaN|\[object/);
        assert.deepEqual(this.tab.errors, []);
    }
}

// Returns a test for runAll that has a browser.
export const withUser = (test, flags) => async () => {
    const user = await User.open(flags);
    try {
        return await test(user);
    } finally {
        await user.tab.close();
    }
};
