// reload_changes.mjs: a new value for each key that reloads.
//
// A change has the block and key of its row in the reference, the servers that get it, and its path and value. Changes of
// one `group` cannot be made together.
import { keyPair } from '../tokens.mjs';
import { ISSUER } from './reload_site.mjs';

const ALL = ['hub', 'member', 'leaf'], CLUSTER = ['hub', 'member'], HUB = ['hub'], LEAF = ['leaf'];
const RATE = { msgs: 100000 };

// The rows that reload_logins.mjs changes on a server of its own.
const LOGINS = {
    'Top level': ['resolver_preload', 'resolver_pinned_accounts', 'default_sentinel'],
    authorization: ['user', 'password', 'token'],
    'leafnodes.remotes': ['credentials', 'nkey'],
};
// The rows that are not drawn, with the reason.
const NOT_DRAWN = {
    'Top level syslog': 'A test cannot own the socket of the local syslog. remote_syslog takes the same path.',
    'Top level safe_defaults': 'It only sets other keys, some of which need a restart.',
    'Top level operator': 'trust.mjs renews an operator.',
    'ocsp urls': 'It is always an error.',
    'mqtt consumer_replicas': 'It has no effect.',
    'jetstream confirm_change': 'Only a start reads it.',
    'tls verify_and_map': 'Only routes may change it, and they then need other certificates.',
    'tls verify_cert_and_check_known_urls': 'The same holds for it.',
    'cluster name': 'A cluster with a gateway cannot change it.',
};
export const isExcused = ({ block, key }) => LOGINS[block]?.includes(key) || `${block} ${key}` in NOT_DRAWN;

export function changesOf(site) {
    const changes = [];
    // `values` maps each key to its new value, or to a function that edits the block.
    const add = (block, servers, path, values, group) => {
        for (const [key, value] of Object.entries(values))
            changes.push({ block, key, servers, path, value, group });
    };
    const issuer = 'oidc.issuers.0', exported = 'accounts.B.exports.0', guest = 'accounts.A.users.1';

    add('Top level', HUB, '', { client_advertise: 'public.invalid:4000', proxy_protocol_from: ['127.0.0.0/8'] });
    add('Top level', ALL, '', {
        server_tags: ['Zone:1'], server_metadata: { rack: '7' }, feature_flags: { js_snapshot_sources: true },
        max_connections: 500, max_control_line: 16384, ping_interval: '1m', ping_max: 5,
        write_deadline: '20s', no_fast_producer_stall: true, busy_poll: false, rate_limit: RATE, dead_letter_subjects: { A: ['dead.>'] },
        connect_error_reports: 9, reconnect_error_reports: 9, mappings: { from: 'to' }, http_local_only: true,
        http_origins: ['https://dashboard.invalid'], prof_block_rate: 1, debug: true,
        trace: true, trace_verbose: true, trace_headers: true, max_traced_msg_len: 10, logtime: false, logtime_utc: true,
    });
    for (const key of ['check_targets', 'check_reads'])
        add('hardening', ALL, '', { [key]: (top) => (top.hardening = { ...top.hardening, [key]: false }) });
    add('Top level', ALL, '', { max_connect_line: 32768, allowed_algorithms: ['ed25519'] });
    for (const bytes of [4096, 1 << 20])
        add('Top level', ALL, '', { max_payload: bytes }, 'payload');
    add('Top level', HUB, '', { max_payload: 4096 }, 'payload');
    for (const key of ['http_user', 'http_password'])
        add('Top level', ALL, '', { [key]: (top) => Object.assign(top, { http_user: 'watcher', http_password: 'p' }) });
    add('Top level', LEAF, '', { log_file: site.path('log'), remote_syslog: `udp://127.0.0.1:${site.syslog.address().port}`, log_format: 'json' }, 'log');
    add('Top level', LEAF, '', { pid_file: site.path('pid'), ports_file_dir: site.directory('ports') });

    for (const block of ['Top level', 'mqtt', 'websocket']) {
        const path = block === 'Top level' ? '' : block;
        add(block, LEAF, path, { tls: (parent) => (parent.tls.pinned_certs = [site.pin('device')]) });
        add(block, LEAF, path, { tls: (parent) => Object.assign(parent.tls, site.tls('renewed')) });
    }
    add('tls', LEAF, 'tls', { timeout: 20 });
    add('tls.ocsp_peer', LEAF, 'tls.ocsp_peer', { verify: true }, 'ocsp peers');
    add('ocsp', LEAF, 'ocsp', { mode: 'always', allowed_clockskew: '1m', url: (ocsp) => Object.assign(ocsp, { mode: 'always', url: site.authority.url }) });
    add('ocsp_cache', LEAF, 'ocsp_cache', { type: 'none', local_store: site.path('ocsp2'), preserve_revoked: true, save_interval: 100 });

    add('authorization', ALL, 'authorization', { timeout: 20, users: [{ user: 'newcomer', password: 'p' }], default_permissions: { publish: 'x' } });
    add('Users', LEAF, guest, {
        user: 'renamed', password: 'other', permissions: { subscribe: { deny: 'probe' } }, allowed_connection_types: ['MQTT'], proxy_required: true, rate_limit: RATE,
        nkey: (user) => Object.assign(user, { user: undefined, password: undefined, nkey: site.proxies[0].getPublicKey() }),
    }, 'guest');
    add('accounts.NAME', LEAF, 'accounts.A', {
        nkey: keyPair('A').getPublicKey(), default_permissions: { publish: { deny: 'probe' } }, rate_limit: RATE, mappings: { mapped: 'probe' },
    });
    add('accounts.NAME.limits', LEAF, 'accounts.A.limits', { max_connections: 400, max_subscriptions: 400, max_payload: 30000, max_leafnodes: 3 });
    add('accounts.NAME.exports', ALL, exported, { accounts: ['A'], response_threshold: '1h', allow_trace: true });
    add('accounts.NAME.exports', ALL, exported, { response_type: 'stream' }, 'latency'); // Only a singleton has a latency.
    for (const [key, more] of Object.entries({ service: { service: 'more' }, stream: { stream: 'more' }, account_token_position: { stream: 'own.*', account_token_position: 2 } }))
        add('accounts.NAME.exports', ALL, 'accounts.B.exports', { [key]: (list) => list.push(more) });
    add('accounts.NAME.exports.latency', ALL, `${exported}.latency`, { subject: 'latency', sampling: (block) => Object.assign(block, { subject: 'latency', sampling: 50 }) }, 'latency');
    add('accounts.NAME.imports', ALL, 'accounts.A.imports.0', { service: { account: 'B', subject: 'other' }, to: 'ask', share: true });
    add('accounts.NAME.imports', ALL, 'accounts.A.imports.1', { stream: { account: 'B', subject: 'gossip' }, prefix: 'b', allow_trace: true });
    add('Import sources', ALL, 'accounts.A.imports.0.service', { subject: 'other' });
    add('Import sources', ALL, 'accounts.B', { account: (b) => (b.imports = [{ stream: { account: 'B', subject: 'news' }, prefix: 'own' }]) });
    for (const key of ['destination', 'weight', 'cluster'])
        add('Mapping destinations', ALL, 'accounts.A', { [key]: (a) => (a.mappings = { mapped: [{ destination: 'probe', weight: 100, cluster: key === 'cluster' ? 'c' : undefined }] }) });
    add('accounts.NAME.jetstream', LEAF, 'accounts.A.jetstream', {
        max_memory: 1 << 24, max_store: 1 << 29, max_streams: 50, max_consumers: 50, max_ack_pending: 50000, mem_max_stream_bytes: 1 << 20,
        disk_max_stream_bytes: 1 << 28, max_bytes_required: true, cluster_traffic: 'owner',
    });
    add('Top level', ALL, '', { stamp_publisher: ['stamped.>'] });
    add('accounts.NAME', ALL, 'accounts.A', { stamp_publisher: ['probe'] });
    add('websocket', LEAF, 'websocket', { http_publish_headers: ['X-Event'], http_publish_id_headers: ['X-Delivery'] });
    add('accounts.NAME.msg_trace', ALL, 'accounts.A.msg_trace', { dest: 'traces', sampling: (block) => Object.assign(block, { dest: 'traces', sampling: 50 }) });

    add('oidc.issuers', LEAF, issuer, { issuer: `${ISSUER}/other` }, 'keys');
    add('oidc.issuers', LEAF, issuer, {
        audience: 'other', claims: { roles: ['realm', 'roles'] }, user_claim: 'email', audience_claim: 'client_id', refresh: '2h', algorithms: 'RS256',
        token_type: 'at+jwt', clock_skew: '1m',
    });
    add('oidc.issuers', LEAF, issuer, {
        jwks_file: (block) => Object.assign(block, { jwks_url: undefined, jwks_file: site.file('jwks', JSON.stringify({ keys: [site.keys[1].jwk] })) }),
        jwks_url: `${site.issuer.url}/new`, ca_file: site.certs.server.ca, token_file: site.file('bearer', 'secret'),
        discovery_url: (block) => Object.assign(block, { jwks_url: undefined, discovery_url: `${site.issuer.url}/discovery` }),
    }, 'keys');
    add('oidc', LEAF, 'oidc', { issuers: () => (site.published = site.keys.slice(1)) }, 'keys'); // The issuer withdraws a key.
    add('oidc', LEAF, 'oidc', { keys_dir: `${site.file('keys', '')}.saved` });
    add('oidc.issuers.rules', LEAF, `${issuer}.rules.0`, {
        select: { sub: 'old' }, add_up: true,
        match: { sub: 'old' }, account: 'B', permissions: { publish: { deny: 'probe' } }, allowed_connection_types: ['MQTT'], proxy_required: true, rate_limit: RATE,
    });
    for (const key of ['client_id', 'scopes', 'resource'])
        add('oidc.issuers.console', LEAF, issuer, { [key]: (block) => (block.console = { client_id: 'console', scopes: [key] }) });
    add('proxies', LEAF, 'proxies', { trusted: [{ key: site.proxies[1].getPublicKey() }] }, 'proxies');
    add('proxies.trusted', LEAF, 'proxies.trusted.1', { key: site.proxies[0].getPublicKey() }, 'proxies');

    add('jetstream', LEAF, 'jetstream', {
        max_memory_store: 1 << 27, max_file_store: 2 ** 31, stale_reads: false, balance_leaders: true,
        replica_ack: 'written', meta_compact: 10,
        meta_compact_size: 1000, meta_compact_sync: true,
    });
    add('jetstream', LEAF, 'jetstream', { tier: undefined }, 'tier');
    add('jetstream', HUB, 'jetstream', { enabled: false });
    add('jetstream.tier', LEAF, 'jetstream.tier', { url: `file://${site.directory('tier2')}`, read_only: true, deletion_grace: '1h' }, 'tier');
    add('jetstream.limits', LEAF, 'jetstream.limits', { max_ack_pending: 40000, max_ha_assets: 9, max_request_batch: 9, duplicate_window: '3m', default_max_consumers: 90 });
    add('jetstream.limits.batch', LEAF, 'jetstream.limits.batch', { max_inflight_per_stream: 9, max_inflight_total: 9, max_msgs: 9, timeout: '9s' });

    add('cluster', CLUSTER, 'cluster', {
        permissions: { import: { deny: 'probe' }, export: { deny: 'probe' } }, connect_retries: 3, connect_backoff: true, pool_size: 2, accounts: ['A'],
        compression: 's2_fast', ping_interval: '20s', ping_max: 4, write_deadline: '20s', write_timeout: 'close',
        routes: (cluster) => cluster.routes.push(`nats://r:p@${site.member.address('route')}`),
        authorization: (cluster) => (cluster.authorization.timeout = 20),
    });
    add('cluster', HUB, 'cluster', { no_advertise: true, advertise: site.hub.address('route') });
    add('cluster', CLUSTER, 'cluster', { tls: site.tls('server') });
    add('gateway', CLUSTER, 'gateway', { tls: site.tls('renewed') });
    add('gateway.gateways', CLUSTER, 'gateway.gateways.0', { tls: site.tls('renewed') });
    add('leafnodes', HUB, 'leafnodes', { compression: 'off' });
    add('leafnodes.authorization', HUB, 'leafnodes.authorization', { rate_limit: RATE });
    add('leafnodes.authorization.users', HUB, 'leafnodes.authorization.users.0', { rate_limit: RATE });
    add('leafnodes', ['hub', 'leaf'], 'leafnodes', {
        tls: (block) => ((block.remotes?.[0] ?? block).tls = site.tls('server', { timeout: undefined })),
    });
    add('leafnodes.remotes', LEAF, 'leafnodes.remotes.0', {
        url: `nats://a:p@${site.hub.address('leaf')}`, account: 'B', compression: 's2_fast', disabled: true,
    }, 'remote');
    add('mqtt', LEAF, 'mqtt', {
        ack_wait: '1m', max_ack_pending: 9, max_filters: 1, max_queued_messages: 9, max_queued_bytes: 1 << 20, queues_give_way_to_all: true,
        ack_when_stream_full: true,
        confirmed_subjects: ['confirmed'], session_expiry: '1h', stream_replicas: 1, consumer_memory_storage: true,
        consumer_inactive_threshold: '1h',
    });
    return changes;
}

export function apply(configs, { servers, path, key, value }) {
    for (const name of servers) {
        const block = path.split('.').filter(Boolean).reduce((parent, part) => (parent[part] ??= {}), configs[name]);
        if (typeof value === 'function')
            value(block);
        else
            block[key] = structuredClone(value);
    }
}
