// firefox.mjs: the console's main views and jobs in Firefox. The other tests use Chromium.
import assert from 'node:assert/strict';
import { FirefoxTab } from '../firefox.mjs';
import { runAll } from '../peer.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_ERASE } from '../warnings.mjs';
import { buckets, consumers, deadLetters, messaging, mqtt } from './jobs.mjs';
import { Site, startConsole } from './site.mjs';
import { User } from './user.mjs';

async function mainViews(user, site) {
    await site.run(`midge health --wait 60s && midge stream add ORDERS --subjects 'orders.>' && midge object add files &&
        midge pub -Jq orders.eu.1 '{"id":9007199254740993,"price":1.50}' && midge pub -Jq orders.us.2 '{"id":{{Count}}}' --count 58 &&
        midge stream purge ORDERS --subject orders.us.2 --keep 8 --force`);
    await user.visit(site.peers[0].console);
    await user.sees(/No problems found.*ORDERS/s);
    await user.inspect('overview');
    await user.go('stream', { stream: 'ORDERS', field: 'price', search: '1.50' });
    await user.expand('orders.eu.1');
    await user.sees('"id": 9007199254740993', '.payload pre');
    await user.inspect('stream');
    for (const job of [consumers, deadLetters, buckets, messaging, mqtt])
        await job(user, site);
    await user.go('store', { bucket: 'files' });
    await user.click('Upload');
    await user.fill({ file: { name: 'a', bytes: 'whole' } });
    await user.commit('Upload', 'Stored a');
    assert.equal(await site.ask('midge object get files a --output -'), 'whole');
}

expectWarnings({ '*': [PLAINTEXT, PLAIN_ERASE, /^Problem (key_stopped|consumer_unread|stream_full):/] });

await runAll({
    async firefox() {
        const peer = await startConsole('', ['--mqtt', '-1']), site = await Site.open([peer]);
        const user = Object.assign(new User(), { tab: await FirefoxTab.open() });
        try {
            await user.tab.resize(1280, 800);
            await mainViews(user, site);
        } finally {
            await user.tab.close();
        }
        await site.close();
        return peer;
    },
}, 500000);
