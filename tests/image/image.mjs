// image.mjs IMAGE.tar DIRECTORY: the image, used as the official one is by Docker, by Compose and by the Helm chart.
// test_image.sh runs it. CHART_CONFIG may name a nats.conf that Helm has rendered, to use in place of the one below.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { loseNothing, until } from '../clients/cluster.mjs';
import { load, nats, runAll } from '../clients/peer.mjs';
import { Pod, startNetwork, startService, unpack } from './pods.mjs';

const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
const [archive, work] = process.argv.slice(2);
const image = unpack(archive, work);
await startNetwork(work);

const passes = (pod, probe) => until(`${pod.name} passes ${probe}`, async () =>
    (await pod.get(probe).catch(() => undefined))?.ok || pod.output);
const varz = async (pod) => (await pod.get('/varz')).json();

// ---- Docker and Compose ----

async function isSmall() {
    console.log(`  ${image.size} bytes compressed`);
    assert.ok(image.size < 8e6);
}

async function isNotRoot() {
    assert.deepEqual(Object.keys(image.config.ExposedPorts).sort(), ['4222/tcp', '6222/tcp', '8222/tcp']);
    assert.equal(image.config.User, '1000:1000');
    assert.equal(statSync(`${image.root}/data`).uid, 1000); // a new named volume takes this owner
    assert.equal(statSync(`${image.root}/nats-server`).uid, 0);
    assert.equal(statSync(`${image.root}/tmp`).mode & 0o7777, 0o1777);
    assert.ok(readFileSync(`${image.root}/etc/ssl/certs/ca-certificates.crt`, 'utf8').match(/^-----BEGIN/gm).length > 100);
}

async function startsWithoutArguments() {
    const pod = await new Pod(image, { name: 'plain' }).start();
    await passes(pod, '/healthz');
    assert.equal((await varz(pod)).port, 4222);
    for (const tool of ['decode', 'capture', 'store', 'creds'])
        assert.match(pod.exec('midge', tool, '--help'), new RegExp(`usage: midge.${tool}`));
    assert.equal(await pod.terminate(), 0);
}

async function readsAMountedConfiguration() {
    writeFileSync(`${work}/own.conf`, 'server_name: own\nhttp_port: 8222\n');
    for (const path of ['/nats-server.conf', '/etc/nats/nats-server.conf']) {
        const pod = await new Pod(image, { name: 'own', configs: { [path]: `${work}/own.conf` } }).start();
        await passes(pod, '/healthz');
        assert.equal((await varz(pod)).server_name, 'own');
        assert.equal(await pod.terminate(), 0);
    }
}

// server/static/ leaves the other parts of these libraries out.
async function checksBcryptAndReadsPcap() {
    const args = ['-m', '8222', '--user', 'u', '--pass', '$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW'];
    mkdirSync(`${work}/captures`);
    writeFileSync(`${work}/captures/client.pcap`, readFileSync('tests/golden/wire/client.pcap'));
    const pod = await new Pod(image, { name: 'libraries', args, volumes: { '/data': `${work}/captures` } }).start();
    await passes(pod, '/healthz');
    await assert.rejects(nats.connect({ servers: pod.address, user: 'u', pass: 'wrong' }), /Authorization/);
    await (await nats.connect({ servers: pod.address, user: 'u', pass: 'secret' })).close();
    assert.match(pod.exec('midge', 'decode', '/data/client.pcap'), /< PONG/);
    assert.equal(await pod.terminate(), 0);
}

async function takesTheProgramNameAndKnowsTimeZones() {
    const args = ['nats-server', '-js', '-sd', '/data', '-m', '8222'];
    const pod = await new Pod(image, { name: 'zones', args, volumes: { '/data': `${work}/zones` } }).start();
    await passes(pod, '/healthz');
    const nc = await nats.connect({ servers: pod.address });
    await (await jetstreamManager(nc)).streams.add({ name: 'Z', subjects: ['z.*'], allow_msg_schedules: true });
    const schedule = (zone) => {
        const headers = nats.headers();
        headers.set('Nats-Schedule', '0 0 9 * * *');
        headers.set('Nats-Schedule-Target', 'z.target');
        headers.set('Nats-Schedule-Time-Zone', zone);
        return jetstream(nc).publish('z.daily', '', { headers });
    };
    await schedule('Europe/Amsterdam');
    await assert.rejects(schedule('Europe/Atlantis'));
    await nc.close();
    assert.equal(await pod.terminate(), 0);
}

async function composeFileFormsACluster() {
    const pods = [...readFileSync('deploy/compose.yaml', 'utf8').matchAll(/^ {2}(\w+):\n.*\n +command: (.*)$/gm)].map(
        ([, name, command]) => new Pod(image, { name, args: command.split(' '), volumes: { '/data': `${work}/${name}` },
            configs: { '/etc/nats/nats-server.conf': `${process.cwd()}/deploy/compose.conf` }, env: { SYS_PASSWORD: '"1x"' } }));
    assert.equal(pods.length, 3);
    for (const pod of pods)
        await pod.start();
    for (const pod of pods) {
        await passes(pod, '/healthz');
        await until('two peers', async () => (await varz(pod)).remotes === 2);
    }
    assert.deepEqual(await Promise.all(pods.map((pod) => pod.terminate())), [0, 0, 0]);
}

// ---- the Helm chart ----

const PID_FILE = '/var/run/nats/nats.pid';
const PROBES = { startup: '/healthz', readiness: '/healthz?js-server-only=true', liveness: '/healthz?js-enabled-only=true' };
const chartConfig = process.env.CHART_CONFIG ? readFileSync(process.env.CHART_CONFIG, 'utf8') : `{
    "server_name": $SERVER_NAME, "port": 4222, "http_port": 8222, "pid_file": "${PID_FILE}",
    "lame_duck_grace_period": "10s", "lame_duck_duration": "30s",
    "jetstream": { "store_dir": "/data", "max_file_store": 10Gi, "max_memory_store": 0 },
    "cluster": { "name": "nats", "port": 6222, "no_advertise": true,
        "routes": ${JSON.stringify([0, 1, 2].map((i) => `nats://nats-${i}.nats-headless:6222`))} }
}`;

// Writes a ConfigMap's volume as the kubelet does: the file is a link through a link, which is replaced.
function writeConfigMap(generation, text) {
    const directory = `${work}/config`;
    mkdirSync(`${directory}/..${generation}`, { recursive: true });
    writeFileSync(`${directory}/..${generation}/nats.conf`, text);
    symlinkSync(`..${generation}`, `${directory}/..next`);
    renameSync(`${directory}/..next`, `${directory}/..data`);
    if (generation === 1)
        symlinkSync('..data/nats.conf', `${directory}/nats.conf`);
}

async function becomeReady(pod) {
    for (const probe of Object.values(PROBES))
        await passes(pod, probe);
    pod.ready = true;
    assert.equal(readFileSync(`${pod.volumes['/var/run/nats']}/nats.pid`, 'utf8'), '1');
    assert.match(readFileSync(`/proc/${pod.pid}/status`, 'utf8'), /^Uid:\t1000\t[^]*^CapEff:\t0+$/m);
    assert.match(readFileSync(`/proc/${pod.pid}/mounts`, 'utf8'), /^\S+ \/ \S+ ro\b/m);
}

async function reload(pods) {
    writeConfigMap(2, chartConfig.replace('{', '{ "max_payload": 2097152,'));
    for (const pod of pods) {
        process.kill(pod.pid, 'SIGHUP');
        await until(`${pod.name} reloads`, async () => (await varz(pod)).max_payload === 2097152);
    }
}

// Replaces a pod as the StatefulSet does: the preStop hook, SIGTERM at once, and a new pod on the same volume.
async function replace(pod, others) {
    pod.ready = false;
    pod.exec('nats-server', `-sl=ldm=${PID_FILE}`);
    assert.equal(await pod.terminate(), 0);
    await until(`${pod.name} logs its lame duck mode`, async () => /Entering lame duck mode/.test(pod.output) || pod.output);
    for (const other of others)
        assert.ok((await other.get(PROBES.liveness)).ok && (await other.get(PROBES.readiness)).ok, other.name);
    await becomeReady(await pod.start());
}

async function rollingRestartLosesNothing() {
    writeConfigMap(1, chartConfig);
    const pods = [0, 1, 2].map((i) => new Pod(image, {
        name: `nats-${i}.nats-headless`,
        args: ['--config', '/etc/nats-config/nats.conf'],
        env: { SERVER_NAME: `s${i}` },
        configs: { '/etc/nats-config': `${work}/config` },
        volumes: { '/data': `${work}/data-${i}`, '/var/run/nats': `${work}/pid-${i}` },
    }));
    try {
        for (const pod of pods)
            await pod.start();
        await Promise.all(pods.map(becomeReady));
        // The Service prefers the pod that is replaced next, so that each replacement moves the client.
        let order = pods.toReversed();
        const port = await startService(() => order.filter((pod) => pod.ready));
        await loseNothing([{ port }], async (jsm) => {
            await reload(pods);
            for (const pod of order) {
                await replace(pod, pods.filter((other) => other !== pod));
                order = [...order.slice(1), pod];
                let first;
                await until('the stream takes messages', async () => {
                    const { state } = await jsm.streams.info('S');
                    return state.last_seq > (first ??= state.last_seq);
                });
            }
        });
    } catch (error) {
        pods.forEach((pod) => console.log(`---- the log of ${pod.name} ends:\n${pod.output.slice(-5000)}`));
        throw error;
    }
    assert.deepEqual(await Promise.all(pods.map((pod) => pod.terminate())), [0, 0, 0]);
}

await runAll({
    isSmall,
    isNotRoot,
    startsWithoutArguments,
    readsAMountedConfiguration,
    checksBcryptAndReadsPcap,
    takesTheProgramNameAndKnowsTimeZones,
    composeFileFormsACluster,
    rollingRestartLosesNothing,
}, 500000);
