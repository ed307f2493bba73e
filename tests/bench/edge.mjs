// edge.mjs: the memory of an edge node, in KiB, while 100 devices talk to it and while they are silent.
//
//     SERVER_UNDER_TEST=build/release/midge node tests/bench/edge.mjs
//
// The node is the one of docs/operations.md, "Near the devices": a leaf link, MQTT with TLS, JetStream on disk. Each
// device has a session, subscribes to its commands, and publishes once a second with QoS 1. Run it in the project's
// folder, after `tests/prepare.sh` and `tests/certs.sh build/certs`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { certs, load, Peer, sleep } from '../clients/peer.mjs';

const mqtt = load('mqtt');
const DEVICES = 100, TALK = 20, REST = 12; // the last two in seconds
const ca = readFileSync(join(certs, 'ca.pem'));

async function device(address, i) {
    const client = await mqtt.connectAsync(`mqtts://${address}`, {
        clientId: `device${i}`, clean: false, username: 'devices', password: 'secret', ca,
        ecdhCurve: 'X25519', // as TLS libraries do by themselves; the system's settings may say otherwise
    });
    await client.subscribeAsync(`commands/${i}`, { qos: 1 });
    return client;
}

// One second: each device has its own moment in it.
async function talk(devices) {
    await Promise.all(devices.map(async (client, i) => {
        await sleep(i * 1000 / DEVICES);
        await client.publishAsync(`sensors/${i}/temp`, '21.5', { qos: 1 });
    }));
}

function resident(server) {
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${server.child.pid}/status`))[1]);
}

const hub = await Peer.start('leafnodes { listen: "127.0.0.1:-1" }');
const edge = await Peer.start(`
server_name: site7
jetstream { domain: site7 }
leafnodes { remotes: [ { url: "nats-leaf://${await hub.addressOf('leafnode connections')}" } ] }
mqtt {
    listen: "127.0.0.1:-1"
    tls { cert_file: "${certs}/server.pem", key_file: "${certs}/server-key.pem" }
    authorization { user: "devices", password: "secret" }
}`);
try {
    const address = await edge.addressOf('MQTT clients'), devices = [], talking = [];
    for (let i = 0; i < DEVICES; i++)
        devices.push(await device(address, i));
    for (let second = 0; second < TALK; second++) {
        await talk(devices);
        talking.push(resident(edge));
    }
    await sleep(REST * 1000);
    console.log(`talking ${Math.max(...talking.slice(TALK / 2))}, silent ${resident(edge)}`);
    await Promise.all(devices.map((client) => client.endAsync()));
} finally {
    await edge.close();
    await hub.close();
}
