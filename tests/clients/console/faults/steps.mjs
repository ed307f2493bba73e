// steps.mjs: the steps that several cases take.
/* global DataTransfer, document */
import assert from 'node:assert/strict';
import { startConsole } from '../site.mjs';
import { soon } from '../user.mjs';

export const QUEUE = `midge stream add DEAD --subjects 'dead.>' && midge stream add JOBS --subjects 'jobs.>' --retention work`;

// Runs a case on a server of its own.
export const onServer = (config, test, flags) => async (user, site) => {
    const peer = await startConsole(config, flags);
    await user.visit(`${peer.console}#publish`);
    await user.sees('Not subscribed');
    await test(user, peer);
    await user.visit(site.link.url);
    await peer.close();
};

export const holds = (site, stream, messages) =>
    soon(`${messages} messages in ${stream}`, async () => assert.equal((await site.state(stream)).messages, messages));

// Opens the dialog for an upload to the store `files`, and chooses a file of 6 MiB, which has 48 chunks.
export async function chooseLargeFile(user, name) {
    await user.go('store', { bucket: 'files' });
    await user.click('Upload');
    await user.fill({ name });
    await user.tab.run(() => {
        const files = new DataTransfer(), field = document.querySelector('[name=file]');
        files.items.add(new File([new Uint8Array(6 << 20)], 'large'));
        field.files = files.files;
        field.dispatchEvent(new Event('input', { bubbles: true }));
    });
}

// Presses Upload, and returns when the link has stalled after the first chunks.
export async function beginUpload(user, { link }) {
    const stalled = link.stallAfter(700000);
    await user.click('Upload');
    await stalled;
}

export const store = (site, name, text, flags = '') => site.run(`printf %s ${text} | midge object put files --name '${name}' --force ${flags}`);
export const stored = (site, name) => site.run(`midge object get files '${name}' --output -`);
