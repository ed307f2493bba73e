// steady.mjs: checks that refreshes leave the reader of every view alone. It needs what the jobs of jobs.mjs have left.
/* global document, getSelection, window */
import assert from 'node:assert/strict';
import { soon } from './user.mjs';

// Each view with a text that it shows, the line to open in it, and the element whose text is selected.
const VIEWS = [
    ['overview', {}, 'ORDERS', undefined, 'tbody .name'], ['streams', {}, 'ORDERS', undefined, 'tbody time'],
    ['streams', { sort: '-Last message' }, 'ORDERS', undefined, 'tbody tr:last-child .name'],
    ['stream', { stream: 'BUSY' }, 'flag99', 'flag0', 'pre'], ['stream', { stream: 'BUSY', live: '1' }, 'flag99', 'flag0', 'pre'],
    ['stream', { stream: 'BUSY', search: 'flag0' }, 'flag99', 'flag0', 'pre'], ['stream', { stream: 'BUSY' }, 'flag0', undefined, '.messages details:last-child .subject'],
    ['stream', { stream: 'BUSY', tab: 'consumers' }, 'slow', undefined, 'tbody .name'], ['stream', { stream: 'BUSY', tab: 'subjects' }, 'busy.x', undefined, 'td.n'],
    ['stream', { stream: 'BUSY', tab: 'settings' }, 'max_msgs', undefined, 'pre'], ['message', { stream: 'BUSY', seq: '1' }, 'flag99', undefined, 'pre'],
    ['consumers', {}, 'slow', undefined, 'tbody .name'], ['consumer', { stream: 'BUSY', consumer: 'slow' }, 'flag99', undefined, 'pre'],
    ['dead-letters', {}, 'A worker or an operator terminated it', 'again', 'pre'], ['buckets', {}, 'busy', undefined, 'tbody .name'],
    ['bucket', { bucket: 'busy' }, 'flags', undefined, 'tbody tr:last-child .preview'], ['bucket', { bucket: 'busy', tab: 'watch' }, 'flag99', 'flags', 'pre'],
    ['key', { bucket: 'busy', key: 'flags' }, 'flag99', undefined, 'pre'], ['stores', {}, 'files', undefined, 'tbody .name'],
    ['store', { bucket: 'files' }, 'page.html', undefined, 'tbody .name'], ['mqtt', {}, '"celsius": 21.5', 'plant/hall', 'pre'],
    ['mqtt', { tab: 'sessions' }, 'pump', undefined, 'tbody .name'], ['publish', { subject: 'busy.x' }, 'Waiting', undefined, '.empty h3, .command pre'],
];

// These run in the page.
function hold(selector) {
    const main = document.querySelector('main'), all = [...main.querySelectorAll(selector)], target = selector.includes('.command') ? all.at(-1) : all[0];
    const control = [...main.querySelectorAll('a, button:enabled, summary')].filter((e) => e.checkVisibility()).at(-1);
    main.querySelectorAll('input[type=search], textarea').forEach((field) => (field.value = 'typed'));
    control.focus();
    getSelection().selectAllChildren(target);
    target.scrollTop = 300;
    window.scrollTo(0, 60);
    window.look = () => [target.isConnected, target.scrollTop, `${getSelection()}`, document.activeElement === control, window.scrollY > 0,
        [...main.querySelectorAll('input[type=search], textarea')].map((field) => field.value)];
    return window.look();
}

export async function steady(user, site) {
    const nc = await site.peers[0].connect(), flags = JSON.stringify(Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`flag${i}`, true])));
    await site.ask(`midge stream add BUSY --subjects 'busy.>' && midge kv add busy && midge consumer add BUSY slow --wait 1h`);
    for (const subject of [...Array(30).fill('busy.x'), '$KV.busy.flags'])
        await nc.request(subject, flags, { timeout: 60000 });
    await site.ask('midge consumer next BUSY slow --no-ack');
    await user.tab.resize(1280, 260);
    for (const [page, params, text, line, selector] of VIEWS) {
        await user.go(page, params);
        if (line)
            await user.expand(line);
        await user.sees(text, 'main');
        await user.lists('[aria-busy]', []);
        const before = await user.tab.run(hold, selector), name = `${page} ${JSON.stringify(params)}`;
        assert(before[2] !== '' && before[3] && (before[1] > 0 || text !== 'flag99'), `${name}: ${before}`);
        for (let round = 0; round < 3; round++) {
            for (const subject of ['busy.x', `$KV.busy.a${round}`])
                await nc.request(subject, flags, { timeout: 60000 });
            await user.refresh();
        }
        assert.deepEqual(await user.tab.run(() => window.look()), before, name);
        }

    // Back returns to the open message and the scroll position.
    await user.go('stream', { stream: 'BUSY', to: '30' });
    await user.expand('flag0');
    await user.sees('Permalink');
    await user.tab.run(() => window.scrollTo(0, 900));
    await user.click('Permalink');
    await user.sees('Message 30', 'h1');
    await user.tab.run(() => window.history.back());
    await soon('the old place', async () => assert.deepEqual(await user.tab.run(() => [window.scrollY, document.querySelectorAll('details[open]').length]), [900, 1]));
    await user.tab.resize(1280, 800);
    await site.ask('midge stream rm BUSY --force && midge kv del busy --force');
    await nc.close();
}
