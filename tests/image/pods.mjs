// pods.mjs: as much of a container runtime and of Kubernetes as the image's test needs: an unpacked OCI image, pods on a
// bridge, cluster DNS, and a Service. It must run as root in network and mount namespaces of its own (test_image.sh).
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { chownSync, existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';

const GATEWAY = '10.244.0.1';
const DOMAIN = 'default.svc.cluster.local';
const ip = (line) => execFileSync('ip', line.split(' '));
const pathOf = (program) => execFileSync('sh', ['-c', `command -v ${program}`], { encoding: 'utf8' }).trim();

// Unpacks the amd64 image of an OCI archive. Returns its root, its configuration and its compressed size in bytes.
export function unpack(archive, work) {
    const [layout, root] = [`${work}/layout`, `${work}/root`];
    [layout, root].forEach((directory) => mkdirSync(directory));
    execFileSync('tar', ['-C', layout, '-xf', archive]);
    const blob = ({ digest }) => `${layout}/blobs/${digest.replace(':', '/')}`;
    const json = (path) => JSON.parse(readFileSync(path));
    const { manifests } = json(blob(json(`${layout}/index.json`).manifests[0]));
    const { config, layers } = json(blob(manifests.find((m) => m.platform.architecture === 'amd64')));
    for (const layer of layers)
        execFileSync('tar', ['-C', root, '--numeric-owner', '-xpf', blob(layer)]);
    return { root, work, config: json(blob(config)).config, size: layers.reduce((sum, layer) => sum + layer.size, 0) };
}

// The addresses of the pods that exist, by their full names.
const records = new Map();

function answer(query) {
    const labels = [];
    let at = 12;
    for (; query[at] !== 0; at += query[at] + 1)
        labels.push(query.toString('latin1', at + 1, at + 1 + query[at]));
    const address = records.get(labels.join('.'));
    const found = address !== undefined && query.readUInt16BE(at + 1) === 1; // an A record
    const header = [query[0], query[1], 0x85, address === undefined ? 0x83 : 0x80, 0, 1, 0, Number(found), 0, 0, 0, 0];
    const record = found ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address.split('.').map(Number)] : [];
    return Buffer.from([...header, ...query.subarray(12, at + 5), ...record]);
}

export async function startNetwork(work) {
    execFileSync('mount', ['-t', 'tmpfs', 'none', '/run']); // for the names of the network namespaces
    ['link set lo up', 'link add pods type bridge', `address add ${GATEWAY}/24 dev pods`, 'link set pods up'].forEach(ip);
    writeFileSync(`${work}/resolv.conf`, `search ${DOMAIN} svc.cluster.local\nnameserver ${GATEWAY}\noptions ndots:5\n`);
    const dns = createSocket('udp4', (query, from) => dns.send(answer(query), from.port, from.address));
    await once(dns.bind(53, GATEWAY), 'listening');
}

let lastHost = 1;

// The image's process as PID 1, as the image's user, on a read-only root. Each start gives it a new address.
export class Pod {
    // `volumes` and `configs` map a path in the pod to a writable or a read-only one outside. `args` replaces the image's CMD.
    constructor(image, { name, args = image.config.Cmd, env = {}, volumes = {}, configs = {} }) {
        Object.assign(this, { image, name, args, volumes, output: '' });
        this.configs = { ...configs, '/etc/resolv.conf': `${image.work}/resolv.conf` };
        this.env = { ...Object.fromEntries(image.config.Env.map((pair) => pair.split('='))), ...env };
        [this.uid, this.gid] = image.config.User.split(':');
    }

    connectNetwork() {
        const host = ++lastHost;
        this.address = `10.244.0.${host}`;
        this.namespace = `pod${host}`;
        [`netns add pod${host}`, `link add veth${host} master pods up type veth peer name eth0 netns pod${host}`,
            `-n pod${host} address add ${this.address}/24 dev eth0`, `-n pod${host} link set eth0 up`,
            `-n pod${host} link set lo up`].forEach(ip);
        records.set(`${this.name}.${DOMAIN}`, this.address);
    }

    mounts() {
        const { root } = this.image;
        for (const outside of Object.values(this.volumes)) {
            mkdirSync(outside, { recursive: true });
            chownSync(outside, Number(this.uid), Number(this.gid));
        }
        writeFileSync(`${root}/etc/resolv.conf`, '');
        for (const inside of ['/proc', '/dev', ...Object.keys({ ...this.volumes, ...this.configs })]) {
            if (!existsSync(root + inside))
                mkdirSync(root + inside, { recursive: true });
        }
        // A runtime mounts on the target of a link.
        const resolve = (inside) => realpathSync(root + inside).slice(realpathSync(root).length);
        const bind = (flag, paths) => Object.entries(paths).flatMap(([inside, outside]) => [flag, outside, resolve(inside)]);
        return ['--ro-bind', root, '/', '--proc', '/proc', '--dev', '/dev', ...bind('--bind', this.volumes),
            ...bind('--ro-bind', this.configs)];
    }

    async start() {
        this.connectNetwork();
        const { Entrypoint, WorkingDir } = this.image.config;
        const child = spawn('ip', ['netns', 'exec', this.namespace, 'setpriv', '--reuid', this.uid, '--regid', this.gid,
            '--clear-groups', 'bwrap', '--unshare-user', '--unshare-pid', '--as-pid-1', '--info-fd', '3', ...this.mounts(),
            '--chdir', WorkingDir, '--clearenv', ...Object.entries(this.env).flatMap((pair) => ['--setenv', ...pair]),
            ...Entrypoint, ...this.args], { stdio: ['ignore', 'pipe', 'pipe', 'pipe'] });
        this.output = '';
        [child.stdout, child.stderr].forEach((pipe) => pipe.on('data', (text) => (this.output += text)));
        this.exited = once(child, 'close').then(([code]) => {
            records.delete(`${this.name}.${DOMAIN}`);
            ip(`netns delete ${this.namespace}`);
            return code;
        });
        let info = '';
        for await (const text of child.stdio[3])
            info += text;
        assert.notEqual(info, '', this.output);
        this.pid = JSON.parse(info)['child-pid'];
        return this;
    }

    // Runs a command in the pod, as a hook or `kubectl exec` does. Returns what it printed.
    exec(...command) {
        const run = spawnSync(pathOf('nsenter'), ['--target', this.pid, '--mount', '--pid', '--net', '--root', '--wd',
            '--setuid', this.uid, '--setgid', this.gid, ...command], { env: this.env, encoding: 'utf8' });
        assert.equal(run.status, 0, `${command.join(' ')}: ${run.stdout}${run.stderr}`);
        return run.stdout;
    }

    get(path) {
        return fetch(`http://${this.address}:8222${path}`, { headers: { connection: 'close' }, signal: AbortSignal.timeout(30000) });
    }

    // Sends SIGTERM, and returns the exit code.
    terminate() {
        process.kill(this.pid, 'SIGTERM');
        return this.exited;
    }
}

// Starts a Service, which hands each connection to the first pod that `endpoints()` returns. Returns its port on the loopback.
export async function startService(endpoints) {
    const service = createServer({ noDelay: true }, (client) => {
        const backend = createConnection({ host: endpoints()[0].address, port: 4222, noDelay: true });
        for (const [from, to] of [[client, backend], [backend, client]])
            from.on('error', () => to.destroy()).pipe(to);
    });
    await once(service.listen(0, '127.0.0.1'), 'listening');
    return service.address().port;
}
