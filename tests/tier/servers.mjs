// servers.mjs: what the tier's tests with real processes share: a directory, MinIO or Garage as the tier, and the tools.
//
// The two S3 servers are those that tests/prepare.sh has put under build/peer/s3. Everything listens on loopback, and no
// process inherits credentials or a proxy from the user.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { until } from '../clients/cluster.mjs';
import { freePort, Peer, skip } from '../clients/peer.mjs';
import { expectWarnings } from '../clients/warnings.mjs';

expectWarnings({ '*': [/./] }); // These tests break buckets and servers in many ways, and do not judge the log.

export const MB = 1 << 20;
export const ACCESS_KEY = 'GK0123456789abcdef01234567';
export const SECRET_KEY = '5ec2e7'.padEnd(64, '0');
export const scratch = mkdtempSync(join(tmpdir(), 'tier-test-'));

Object.keys(process.env).filter((name) => /^AWS_|^MINIO_|_proxy$/i.test(name)).forEach((name) => delete process.env[name]);
Object.assign(process.env, { HOME: scratch, TMPDIR: scratch });
process.on('exit', () => {
    Peer.killAll();
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

class S3Server {
    static async open(name) {
        const s = new S3Server();
        s.program = resolve('build/peer/s3/bin', name);
        if (!existsSync(s.program))
            skip(`no ${name} under build/peer/s3, run tests/prepare.sh`);
        s.folder = mkdtempSync(join(scratch, `${name}-`));
        s.address = `127.0.0.1:${await freePort()}`;
        return s;
    }

    async start() {
        this.child = spawn(this.program, this.args, { env: { ...process.env, ...this.env }, stdio: 'ignore' });
        this.ended = once(this.child, 'close');
        Peer.alive.add(this.child);
        await until('the S3 server replies', async () => (await fetch(`http://${this.address}/bucket/none`)).status < 500);
    }

    async stop() {
        this.child.kill('SIGKILL');
        await this.ended;
    }

    block(changes = {}) {
        return `tier ${JSON.stringify({ url: 's3://bucket/pre/fix', endpoint: `http://${this.address}`, region: 'here',
            access_key: ACCESS_KEY, secret_key: SECRET_KEY, ...changes })}`;
    }
}

async function minio() {
    const s = await S3Server.open('minio');
    mkdirSync(join(s.folder, 'bucket'));
    s.args = ['server', '--quiet', '--address', s.address, s.folder];
    s.env = { MINIO_UPDATE: 'off', MINIO_BROWSER: 'off', MINIO_CALLHOME_ENABLE: 'off', MINIO_SITE_REGION: 'here',
        MINIO_ROOT_USER: ACCESS_KEY, MINIO_ROOT_PASSWORD: SECRET_KEY };
    await s.start();
    return s;
}

async function garage() {
    const s = await S3Server.open('garage');
    const [config, rpc] = [join(s.folder, 'garage.toml'), `127.0.0.1:${await freePort()}`];
    const admin = (...args) => `${execFileSync(s.program, ['-c', config, ...args], { stdio: 'pipe' })}`;
    writeFileSync(config, `metadata_dir = "${s.folder}/meta"\ndata_dir = "${s.folder}/data"\nreplication_factor = 1
        db_engine = "sqlite"\ncompression_level = "none"\nrpc_bind_addr = "${rpc}"\nrpc_public_addr = "${rpc}"
        rpc_secret = "${'1'.repeat(64)}"\n[s3_api]\ns3_region = "here"\napi_bind_addr = "${s.address}"\n`);
    s.args = ['-c', config, 'server'];
    await s.start();
    admin('layout', 'assign', '-z', 'one', '-c', '100G', admin('node', 'id', '-q').split('@')[0]);
    admin('layout', 'apply', '--version', '1');
    admin('bucket', 'create', 'bucket');
    admin('key', 'import', '--yes', ACCESS_KEY, SECRET_KEY);
    admin('bucket', 'allow', '--read', '--write', '--key', ACCESS_KEY, 'bucket');
    return s;
}

async function directory() {
    const folder = mkdtempSync(join(scratch, 'directory-'));
    return { folder, block: (changes = {}) => `tier ${JSON.stringify({ url: `file://${folder}`, ...changes })}` };
}

export const tiers = { directory, minio, garage };

// ---- tools ----

// Returns a promise of the exit code and the output. Its member `progress.text` has the output so far.
function run(program, args) {
    const child = spawn(resolve(program), args.map(String), { stdio: ['ignore', 'pipe', 'pipe'] });
    const progress = { text: '' };
    Peer.alive.add(child);
    [child.stdout, child.stderr].forEach((pipe) => pipe.on('data', (bytes) => (progress.text += bytes)));
    return Object.assign(once(child, 'close').then(([code]) => ({ code, text: progress.text })), { progress });
}

const urls = (peers) => peers.map((peer) => `nats://127.0.0.1:${peer.port}`).join();

export const midge = (peer, ...args) => run(process.env.SERVER_UNDER_TEST, [...args, '--server', urls([peer]),
    ...(args.includes('--timeout') ? [] : ['--timeout', '30s'])]);
export const libnats = (peers, ...args) => run(join(dirname(process.env.SERVER_UNDER_TEST), 'tier-libnats'), [urls(peers), ...args]);

export async function succeeds(running) {
    const { code, text } = await running;
    assert.equal(code, 0, text);
    return text;
}

// Waits until everything is uploaded and recoverable, and the disk has no more than so many bytes.
export async function settled(peer, stream, localBytes) {
    let tier;
    await until(`${stream} is in the tier`, async () => {
        tier = JSON.parse(await succeeds(midge(peer, 'stream', 'info', stream, '--json'))).state.midge_tier;
        return (tier.pending_bytes === 0 && tier.local_bytes <= localBytes && tier.checkpointed) || tier;
    }, 600000);
    return tier;
}

export const diskUse = (folder) => 1024 * parseInt(execFileSync('du', ['-sk', folder], { stdio: 'pipe' }));
export const memory = (peer, field) => 1024 * new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${peer.child.pid}/status`))[1];
