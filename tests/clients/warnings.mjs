// warnings.mjs: a test fails if midge logs a line at the level of a warning or above that the test does not expect.
//
// peer.mjs passes on the log of every server. The lines of a Go server are not judged.

// These depend on the machine and its load. They are printed, and fail only a test that calls `tolerateNothing`.
const OF_THE_MACHINE = [
    /^Problem (disk_almost_full|disk_filling_up|disk_slow|jetstream_stalled):/,
    // A start, an election or a reconnect has taken ten seconds or more.
    /^Problem (no_quorum|no_meta_leader|server_offline|hub_unreachable|gateway_unreachable|route_unreachable|stream_no_leader|consumer_no_leader):/,
    /^Healthcheck failed: "JetStream (has not established contact with a meta leader|is not current|(stream|consumer) .* is not current)/,
    /^Problem (consumer_unread|consumer_stalled|look_ahead_full):/, // The test has left a consumer alone for half a minute or more.
    /has NO quorum, stalled/,
    /^Catchup for stream .*: no answer$/, // The leader has sent nothing for seconds, and the replica asks again.
    /was too slow: \d+ lines were dropped/,
    /Producer was stalled for a total of/,
];

// The Go server's lines at the start after a kill. Whether they come depends on when the index was last written.
export const AFTER_A_KILL = /^Filestore \[.*\] (Stream state outdated|Recovering stream state from index errored|TTL state is outdated)/;

// The Go server's own lines about a peer that has not started yet, or is away. Every test allows them.
const PEER_AWAY = [
    /^Error (trying to connect|connecting) .*dial tcp \S+: (connect: connection (refused|reset by peer)|i\/o timeout)/,
    /^Waiting for routing to be established/,
    / - TLS route handshake error: (EOF|.*connection reset by peer)/, // The peer has closed a route during its handshake.
];

// The Go server's lines about the configurations of tests, and about the connection by which peer.mjs awaits a start.
export const PLAINTEXT = /^Plaintext passwords detected/;
export const PLAIN_WEBSOCKET = /^Websocket not configured with TLS/;
export const TLS_PROBE = / - TLS handshake error: (EOF|.*connection reset by peer)/;
// What many tests provoke.
export const LOGIN_REFUSED = / - (unable to connect: )?authentication error/;
export const VIOLATION = / - ((Publish|Subscription) Violation|The (publish|subscribe) permissions refuse)/;
export const PLAIN_ERASE = /is not encrypted, so an erased message/;

const expected = new Map();
let tolerated = OF_THE_MACHINE;
let warnings = [];

// Takes the patterns for each test by its name, and those for every test of the program under '*'.
export function expectWarnings(patternsByTest) {
    for (const [name, patterns] of Object.entries(patternsByTest))
        expected.set(name, [...expected.get(name) ?? [], ...patterns]);
}

export function tolerateNothing() {
    tolerated = [];
}

function parse(line) {
    if (line.startsWith('{')) {
        const { level, message } = JSON.parse(line);
        return { warns: ['warning', 'error', 'fatal'].includes(level), message };
    }
    const [, level, message = ''] = /^\[\d+\] (?:[\d/]+ [\d:.]+ )?\[(\w+)\] (.*)/.exec(line) ?? [];
    return { warns: ['WRN', 'ERR', 'FTL'].includes(level), message };
}

// Collects the warnings in the standard error of one server process for the test that is running.
export function watchLog(stream, wasKilled) {
    const [list, server] = [warnings, { isMidge: false }];
    let rest = '';
    stream.on('data', (bytes) => {
        const lines = `${rest}${bytes}`.split('\n');
        rest = lines.pop();
        for (const line of lines) {
            const { warns, message } = parse(line);
            server.isMidge ||= message.startsWith('  midge: ');
            if (warns && !(wasKilled && AFTER_A_KILL.test(message)))
                list.push({ server, line, message });
        }
    });
}

// Returns the lines since the last call that the test does not expect. Later lines of servers that already run are not judged.
export function takeUnexpected(test) {
    const patterns = [...PEER_AWAY, ...expected.get('*') ?? [], ...expected.get(test) ?? []];
    const others = warnings.filter(({ server, message }) => server.isMidge && !patterns.some((p) => p.test(message)));
    const isTolerated = ({ message }) => tolerated.some((p) => p.test(message));
    warnings = [];
    others.filter(isTolerated).slice(0, 10).forEach(({ line }) => console.log(`  tolerated: ${line}`));
    return others.filter((w) => !isTolerated(w)).map(({ line }) => line);
}
