// searches.mjs: a search finds what the page shows.
import { store } from './steps.mjs';

const ORDERS = ['{"id":"348e4979","amount":1202.90}', '{"id":"999e9999","amount":1990.5}', '{"id":"007","amount":0.25}', '{"id":"7","amount":0.35,"tags":[]}'];

async function orders(user, site) {
    await site.run('midge stream add S');
    await site.fill(ORDERS.length, () => 'S', (i) => ORDERS[i - 1]);
    return (field, compare, search) => user.go('stream', { stream: 'S', field, compare, search });
}

export default {
    async 'strings compare as strings'(user, site) {
        const search = await orders(user, site);
        await search('id', 'eq', '348e4979');
        await user.lists('.seq', ['1']);
        await search('id', 'eq', '007');
        await user.lists('.seq', ['3']);
        await search('tags', '', '');
        await user.lists('.seq', ['4']);
    },

    async 'a search without a match names its cause'(user, site) {
        const search = await orders(user, site);
        for (const [query, cause] of [[['total', '', '1'], 'a header named total'], [['amount', 'gt', '1990 EUR'], '"1990 EUR" is not a number'],
            [['id', 'eq', '"007"'], 'without its quotes'], [['id', 'eq', '348E4979'], 'only in its letter case']]) {
            await search(...query);
            await user.sees(cause, '.empty');
        }
    },

    async 'a pattern finds a key with an umlaut'(user, site) {
        await site.run('midge kv add b');
        await site.put('$KV.b.größe.max', '1');
        await user.go('bucket', { bucket: 'b', search: 'größe.*' });
        await user.lists('td:first-child', ['größe.max']);
    },

    async 'a name is found and confirmed as it is shown'(user, site) {
        await site.run('midge object add files');
        await store(site, 'annual  re\u00adport', 'x');
        await user.go('store', { bucket: 'files', search: 'annual report' });
        await user.click('Delete', 'annual');
        await user.commit('Delete', 'was deleted', 'annual report');
    },

    async 'a number is found as it is spelled'(user, site) {
        const search = await orders(user, site);
        await site.put('S', 'packed', { 'Content-Encoding': 'br' });
        await search('amount', '', '1202.90');
        await user.lists('.seq', ['1']);
        await user.sees('could not decode 1 payload');
    },

    async 'a number that cannot be read gets a message'(user, site) {
        const search = await orders(user, site);
        for (const text of ['1,990', '1990,50']) {
            await search('amount', 'gt', text);
            await user.sees(`"${text}" is not a number`);
        }
        await search('amount', 'gt', '.3');
        await user.lists('.seq', ['4', '2', '1']);
    },

    async 'a name matches in any normalization'(user, site) {
        await site.run('midge object add files');
        await store(site, 'Mu\u0308ller 9.41\u202fAM.png', 'x');
        await user.go('store', { bucket: 'files', search: 'müller 9.41 am' });
        await user.click('Delete', 'png');
        await user.commit('Delete', 'was deleted', 'Müller 9.41 AM.png');
    },

    async 'MQTT takes topic filters'(user, site) {
        const device = await site.device({ clientId: 'thermostat' });
        for (const topic of ['home/hall/temp', 'home/hall/light', 'shed/a/temp'])
            await device.publishAsync(topic, '1', { qos: 1, retain: true });
        await device.endAsync();
        for (const [search, topics] of [['home/+/temp', ['home/hall/temp']], ['home/#', ['home/hall/light', 'home/hall/temp']], ['shed/a/temp ', ['shed/a/temp']]]) {
            await user.go('mqtt', { search });
            await user.lists('.subject', topics);
        }
    },

    async 'an exact client ID comes first, and many sessions sort by their queues'(user, site) {
        const device = await site.device({ clientId: 'dev-1', clean: false });
        await device.subscribeAsync('to/dev-1', { qos: 1 });
        await device.endAsync();
        const sender = await site.device({ clientId: 'office' });
        for (let i = 0; i < 7; i++)
            await sender.publishAsync('to/dev-1', 'x', { qos: 1 });
        await sender.endAsync();
        for (let at = 0; at < 1060; at += 53) {
            await Promise.all(Array.from({ length: 53 }, async (_, i) => {
                const other = await site.device({ clientId: `dev-1${at + i}`, clean: false });
                await other.endAsync();
            }));
        }
        await user.go('mqtt', { tab: 'sessions', search: 'dev-1' });
        await user.lists('tbody tr:first-child td:first-child', ['dev-1']);
        await user.go('mqtt', { tab: 'sessions', sort: '-Queued' });
        await user.sees('of 1,06', '.pager');
        await user.lists('tbody tr:first-child :is(td:first-child, [data-title=Queued], [data-title=Device])', ['dev-1', '7', 'offline']);
    },

    async 'a deleted key is found and restored'(user, site) {
        await site.run(`midge kv add b --history 5 && printf '\\000\\377' | midge kv put b shop.logo && midge kv del b shop.logo --force`);
        await user.go('bucket', { bucket: 'b', search: 'logo' });
        await user.sees('shop.logodeleted', 'tbody');
        await user.click('shop.logo');
        await user.expand('00 ff');
        await user.click('Restore this value');
        const command = await user.commit('Save', 'revision 3');
        await site.run(`${command.replace('Sequence:2', 'Sequence:3')} && test "$(midge kv get b shop.logo --raw | od -An -tx1)" = ' 00 ff'`);
        await site.put('$KV.b.user:42', 'old');
        await user.go('key', { bucket: 'b', key: 'user:42' });
        await user.click('Edit');
        await user.fill({ value: 'new' });
        await user.commit('Save', 'user:42 was saved');
    },
};
