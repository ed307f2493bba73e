// The types that the modules of page/ share. Only the type checker reads this file.
// The JetStream types list the members that the console uses; replies may have more.

/** An integer of the API. Those above 2^53 are bigints (page/text/json.js). */
type Int = number | bigint;
type Bytes = Uint8Array<ArrayBuffer>;
type Fields = [name: string, value: string][];
type Params = Record<string, string | undefined>;
type Child = Node | string | false | undefined | Child[];
/** A stream's or consumer's configuration. Edits pass on every member, including unknown ones. */
type Config = Record<string, any>;

interface Message {
    subject: string;
    headers: Fields;
    data: Bytes;
    reply?: string;
    status?: number;
    statusText?: string;
}

interface StoredMessage extends Message {
    seq: bigint;
    time: string;
}

interface ServerInfo {
    server_name: string;
    server_id: string;
    version?: string;
    go?: string;
    max_payload: number;
    auth_required?: boolean;
    tls_verify?: boolean;
    nonce?: string;
    cluster?: string;
    remote_account?: string;
    domain?: string;
}

/** A row of the server's table of problems (docs/problems.md). */
interface Problem {
    name: string;
    severity: 'error' | 'warning' | 'note';
    text: string;
    advice: string;
}

interface UserInfo {
    data: { account: string; account_name?: string; permissions?: { publish?: { allow?: string[]; deny?: string[] } } };
    midge_problems?: (Problem & { count: number; items: { stream?: string; consumer?: string; detail?: string }[] })[];
}

interface Login {
    /** The user's name, for the page's header. */
    name?: string;
    /** Returns the members of CONNECT that authenticate the user. It is called for each connection. */
    fields(nonce: string): Promise<Record<string, string>>;
    /** Gets new credentials after the server has ended a connection because of the login. */
    renew?(): Promise<void>;
}

interface ClusterInfo {
    name?: string;
    leader?: string;
    replicas?: { name: string; current: boolean; offline?: boolean }[];
    midge_replica_ack?: string;
}

interface SourceInfo {
    name: string;
    external?: { api?: string };
    lag?: number;
    error?: object;
}

interface StreamInfo {
    config: Config;
    created: string;
    cluster?: ClusterInfo;
    ts?: string;
    /** The number of subjects that match a request's `subjects_filter`. A reply lists at most 100,000. */
    total?: number;
    mirror?: SourceInfo;
    sources?: SourceInfo[];
    state: {
        messages: number;
        bytes: number;
        first_seq: Int;
        last_seq: Int;
        first_ts: string;
        last_ts: string;
        consumer_count: number;
        num_subjects?: number;
        subjects?: Record<string, number>;
        midge_queues?: { address: string };
    };
}

interface BlockedKey {
    key?: string;
    stream_seq: Int;
    state: 'stopped' | 'dead_letter' | 'delivered';
    waiting_seq?: Int;
}

/** An unfinished message of a consumer (docs/api.md). */
interface Job {
    stream_seq: Int;
    subject?: string;
    stored?: string;
    state: 'with_worker' | 'due' | 'delayed' | 'exhausted' | 'awaits_key' | 'awaits_dead_letter' | 'held' | 'withheld';
    deliveries: number;
    since?: string;
    until?: string;
    worker?: JobWorker;
}

interface JobWorker {
    server: string;
    server_id_prefix?: string;
    cid: number;
    /** The console adds the connection's name, or else its address, if its server knows the connection. */
    name?: string;
    isClosed?: boolean;
}

interface ConsumerInfo {
    stream_name: string;
    name: string;
    config: Config;
    cluster?: ClusterInfo;
    delivered: { consumer_seq: Int; stream_seq: Int; last_active?: string };
    created: string;
    ack_floor: { stream_seq: Int; last_active?: string };
    num_pending: number;
    num_ack_pending: number;
    num_redelivered: number;
    num_waiting: number;
    /** The console adds the worker that has the oldest job, or else has got the last. */
    worker?: JobWorker;
    paused?: boolean;

    midge_problems?: (Problem & { detail: string; since: string })[];
    midge_stuck?: { stream_seq: Int; deliveries: number; since: string };
    ts?: string;
    /** The console adds the number of its dead letters. With `lettersAtMost`, that is all on its dead-letter subject. */
    letters?: number;
    lettersAtMost?: boolean;
    /** Its dead letters could not be counted. */
    lettersUnknown?: boolean;
    /** The console adds the oldest message whose ack it waits for. */
    oldest?: Job;
    midge_warnings?: string[];
    midge_blocked_keys?: BlockedKey[];
    midge_ordering?: { blocked_keys: number; look_ahead_full: boolean };
    midge_dead_letter?: { pending: number; stored: number; held?: number; oldest_delivered_seq?: Int; error?: string };
}

interface ObjectRecord {
    name: string;
    nuid: string;
    size: number;
    digest?: string;
    description?: string;
    headers?: Record<string, string[]>;
    metadata?: Record<string, string>;
    deleted?: boolean;
    options?: { link?: { bucket: string; name?: string } };
}

/** What a view gets. `signal` is aborted when the user leaves the view. */
interface Context {
    nc: import('./page/nats/connection.js').Connection;
    js: import('./page/nats/jetstream.js').JetStream;
    params: Params;
    signal: AbortSignal;
}

type View = (context: Context) => Child;

interface JSON {
    rawJSON(text: string): object;
    parse(text: string, reviver: (key: string, value: any, context: { source?: string }) => any): any;
}
