// shell.mjs: runs the commands as a user's shell would.
import { execFile } from 'node:child_process';
import { dirname, resolve } from 'node:path';
import { promisify } from 'node:util';

// Runs a line in a shell that finds `midge`, against this server. Returns what it has printed.
export async function shell(peer, line, env = {}) {
    const running = promisify(execFile)('sh', ['-c', line], {
        cwd: peer.folder, maxBuffer: 1 << 26,
        env: { PATH: `${dirname(resolve(process.env.SERVER_UNDER_TEST))}:${process.env.PATH}`, HOME: peer.folder, NATS_URL: `127.0.0.1:${peer.port}`, NATS_TIMEOUT: '60s', ...env },
    });
    running.child.stdin.end();
    return (await running).stdout;
}
