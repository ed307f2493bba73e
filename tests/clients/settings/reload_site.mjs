// reload_site.mjs: the installation that reloads.mjs reloads: a hub, another member of its cluster, and a leaf node with
// JetStream and MQTT. Around them are an OCSP responder, an OIDC issuer and a syslog server, all on loopback.
import { createHash } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Authority } from '../authority.mjs';
import { Key, Site as HttpSite, keySet } from '../oidc_issuer.mjs';
import { keyPair } from '../tokens.mjs';
import { Server } from './world.mjs';

export const ISSUER = 'https://issuer.invalid';
const user = (name, more) => ({ user: name, password: 'p', ...more });

export class Site {
    static async make() {
        const site = new Site();
        [site.hub, site.member, site.leaf] = await Promise.all([0, 1, 2].map(() => Server.make()));
        site.servers = [site.hub, site.member, site.leaf];
        site.authority = await Authority.start();
        site.certs = Object.fromEntries(['server', 'renewed', 'device', 'lost'].map((name) => [name, site.authority.issue(name)]));
        site.authority.revoked.add(site.certs.lost.serial.replace(/^00/, ''));
        site.proxies = [keyPair('U'), keyPair('U')];
        site.keys = [new Key('ES256', 'old'), new Key('ES256', 'new')];
        site.issuer = await HttpSite.start((request, response) => response.end({
            '/new': keySet(site.keys[1]), '/discovery': JSON.stringify({ issuer: ISSUER, jwks_uri: `${site.issuer.url}/new` }),
        }[request.url] ?? keySet(...site.published)));
        site.syslog = createSocket('udp4').on('message', (line) => (site.logged += line));
        await once(site.syslog.bind(0, '127.0.0.1'), 'listening');
        return site;
    }

    path(name) {
        return join(this.leaf.folder, name);
    }

    file(name, text) {
        writeFileSync(this.path(name), text);
        return this.path(name);
    }

    directory(name) {
        mkdirSync(this.path(name), { recursive: true });
        return this.path(name);
    }

    pin(name) {
        return createHash('sha256').update(this.authority.certificate(name).publicKey.export({ type: 'spki', format: 'der' })).digest('hex');
    }

    tls(name, more) {
        const { cert, key, ca } = this.certs[name];
        return { cert_file: cert, key_file: key, ca_file: ca, timeout: 10, ...more };
    }

    // Returns the configurations before any change, by the names of the servers.
    configs() {
        this.published = this.keys;
        const common = (name) => ({
            server_name: name, max_payload: 65536, system_account: 'SYS', authorization: { timeout: 10 },
            accounts: {
                SYS: { users: [user('sys')] },
                A: {
                    users: [user('a'), user('guest'), user('site')],
                    imports: [{ service: { account: 'B', subject: 'svc' } }, { stream: { account: 'B', subject: 'news' } }],
                },
                B: { users: [user('b')], exports: [{ service: 'svc' }, { stream: 'news' }, { service: 'other' }, { stream: 'gossip' }] },
            },
        });
        const routes = [`nats://r:p@${this.hub.address('route')}`];
        const member = (server, name) => ({
            ...common(name), cluster: { name: 'c', listen: server.address('route'), routes, authorization: { user: 'r', password: 'p', timeout: 10 } },
            // Nothing listens on the leaf node's gateway port.
            gateway: {
                name: 'c', listen: server.address('gateway'), tls: this.tls('server'),
                gateways: [{ name: 'far', url: `nats://${this.leaf.address('gateway')}`, tls: this.tls('server') }],
            },
        });
        const pinned = { verify: true, pinned_certs: [this.pin('device'), this.pin('lost')] };
        const leaf = {
            ...common('leaf'), allow_non_tls: true, tls: this.tls('server', pinned), ocsp_cache: { type: 'local', local_store: this.path('ocsp') },
            jetstream: { max_memory_store: 1 << 26, max_file_store: 1 << 30, tier: { url: `file://${this.directory('tier')}` } },
            leafnodes: { reconnect: 1, remotes: [{ url: `nats://site:p@${this.hub.address('leaf')}`, account: 'A' }] },
            mqtt: { listen: this.leaf.address('mqtt'), tls: this.tls('server', pinned) },
            websocket: { listen: this.leaf.address('websocket'), tls: this.tls('server', pinned) },
            proxies: { trusted: this.proxies.map((pair) => ({ key: pair.getPublicKey() })) },
            oidc: { issuers: [{ issuer: ISSUER, audience: 'nats', jwks_url: `${this.issuer.url}/keys`, rules: [{ account: 'A' }] }] },
        };
        const leafUsers = [user('site', { account: 'A' }), user('a', { account: 'A' })];
        leaf.accounts.A.jetstream = {};
        return structuredClone({
            hub: { ...member(this.hub, 'hub'), leafnodes: { listen: this.hub.address('leaf'), authorization: { users: leafUsers } } },
            member: member(this.member, 'member'), leaf,
        });
    }

    async close() {
        await Promise.all(this.servers.map((server) => server.close()));
        await this.issuer.stop();
        this.syslog.close();
        this.authority.remove();
    }
}
