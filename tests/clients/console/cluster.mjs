// cluster.mjs: two users work in the consoles of a cluster, while orders arrive and a server restarts.
import assert from 'node:assert/strict';
import { api, closeCluster, jetstreamOn, startCluster } from '../monitored.mjs';
import { freePort, runAll, sleep } from '../peer.mjs';
import { expectWarnings, PLAINTEXT, PLAIN_ERASE, PLAIN_WEBSOCKET } from '../warnings.mjs';
import { beginUpload, chooseLargeFile } from './faults/steps.mjs';
import { Link } from './link.mjs';
import { shell, soon, withUser } from './user.mjs';

// The user confirms again for as long as the page asks.
async function aBusyStreamCanBeLimited(ada, { nc }) {
    await ada.go('stream', { stream: 'ORDERS' });
    await ada.click('Edit');
    await ada.fill({ max_msgs: '5' });
    do {
        await ada.fill({ confirmation: 'ORDERS' });
        await ada.click('Save');
        await ada.sees(/was updated|Nothing was changed yet/);
    } while ((await ada.texts('dialog')).length > 0);
    assert.equal((await api(nc, 'STREAM.INFO.ORDERS')).config.max_msgs, 5);
}

async function twoUsersEditOneKey(ada, bob, { run }) {
    for (const [user, value] of [[ada, 'by ada'], [bob, 'by bob']]) {
        await user.go('key', { bucket: 'settings', key: 'k' });
        await user.click('Edit');
        await user.fill({ value });
    }
    await bob.commit('Save', 'revision 2');
    await ada.click('Save');
    await ada.sees(/by bob.*Another client has changed this key/s, 'dialog');
    assert.equal(await run('midge kv get settings k --raw'), 'by bob');
}

async function twoUsersFreeOneJob(ada, bob, { run }) {
    await run('midge pub -Jq jobs.a hung && midge consumer next JOBS w --no-ack');
    for (const [user, label, title] of [[ada, 'Skip this message', 'Skip message 1'], [bob, 'Send to dead letters', 'Send message 1']]) {
        await user.go('consumer', { stream: 'JOBS', consumer: 'w' });
        await user.click(label);
        await user.sees(title, 'dialog');
    }
    await bob.commit('Send', 'is a dead letter now');
    await ada.click('Skip');
    await ada.sees('no longer waits for this message', 'dialog');
}

// The third server has the only replica of the dead letters, and is a replica of the store.
async function aServerRestarts(ada, bob, site) {
    const { peers, run, link, healthy } = site;
    await chooseLargeFile(ada, 'report');
    await beginUpload(ada, site);
    await peers[2].stop();
    link.mend();
    await bob.go('overview');
    await bob.sees('Dead lettersunknown', '.tiles');
    await soon('the offline stream', async () => assert.equal((await bob.texts('.problems li')).filter((line) => line.includes('DEAD')).length, 1));
    await bob.go('consumers');
    await bob.lists('td[data-title="Dead letters"]', ['unknown']);
    await peers[2].restart();
    await healthy();
    await bob.lists('td[data-title="Dead letters"]', ['1']);

    // The upload may have met an election. It is then not stored, and leaves nothing.
    await ada.lists('dialog progress:not([hidden])', []);
    if ((await ada.texts('dialog')).length > 0)
        await ada.commit('Upload', 'Stored report');
    assert.equal(Number(await run('midge object get files report --output - | wc -c')), 6 << 20);
    await soon('only its chunks', async () => assert.equal((await api(site.nc, 'STREAM.INFO.OBJ_files')).state.messages, 49));
}

async function twoUsers(ada, bob) {
    const ports = [await freePort(), await freePort(), await freePort()];
    const peers = await startCluster((i) => `${jetstreamOn(i)}websocket { listen: "127.0.0.1:${ports[i]}", no_tls: true, same_origin: true, console: true }`);
    const site = {
        peers, nc: await peers[0].connect(), link: await Link.open(`http://127.0.0.1:${ports[0]}/`),
        run: (line) => shell(peers[0], line),
        healthy: () => Promise.all(peers.map((peer) => shell(peer, `midge health --wait 90s ${peer.url}`))),
    };
    await site.healthy();
    await site.run(`midge stream add ORDERS --replicas 3 && midge stream add DEAD --subjects 'dead.>' --tag s2 &&
        midge stream add JOBS --subjects 'jobs.>' --retention work --replicas 3 && midge consumer add JOBS w --wait 1h --dead-letter dead.w &&
        midge kv add settings --replicas 3 && midge kv put settings k old && midge object add files --replicas 3`);
    const orders = new AbortController();
    const traffic = (async () => {
        for (; !orders.signal.aborted; await sleep(20))
            site.nc.publish('ORDERS', 'order');
    })();
    for (const [user, url] of [[ada, site.link.url], [bob, `http://127.0.0.1:${ports[1]}/`]]) {
        await user.visit(url);
        await user.sees('ORDERS', 'tbody');
    }
    try {
        await aBusyStreamCanBeLimited(ada, site);
        for (const job of [twoUsersEditOneKey, twoUsersFreeOneJob, aServerRestarts])
            await job(ada, bob, site);
    } finally {
        orders.abort();
        await traffic;
    }
    assert.deepEqual([...ada.tab.errors, ...bob.tab.errors], []);
    await site.nc.close();
    return closeCluster(peers);
}

expectWarnings({ '*': [PLAINTEXT, PLAIN_ERASE, PLAIN_WEBSOCKET] });

await runAll({ twoUsers: withUser((ada) => withUser((bob) => twoUsers(ada, bob))()) }, 500000);
