// The object store, in the format of the NATS client libraries: chunks on $O.BUCKET.C.NUID, and a record on $O.BUCKET.M.NAME.
import { concat, decode, encode, randomToken, toBase64Url } from '../text/bytes.js';
import { parseObject, stringify } from '../text/json.js';
import { catchUp, PACE_FIRST_BYTES, paced, walk } from './browse.js';
import { NoReplyError, PermissionError } from './connection.js';
import { ApiError, ERRORS, hasCode, isFull, isPubAck, mapSome, token } from './jetstream.js';

/** WebCrypto computes a digest only of bytes that are all in memory. */
export const OBJECT_MAX = 512 << 20;
const CHUNK = 128 << 10;
const CHANGED = 'Another client has stored or deleted an object of that name meanwhile, so nothing was changed.';
const CLEANUP_RETRY_MS = 1000;
/** A running upload also has chunks that no record names, so only those that have not grown for so long are left over. */
const LEFT_OVER_MS = 86400000;
const CATCH_UP_ROUNDS = 256;

/** @typedef {{ nuid: string, chunks: number, lastSeq: bigint, isRecent: boolean }} Leftover A recent one may be running. */

/** @type {(bytes: Bytes) => Promise<string>} */
const digestOf = async (bytes) => `SHA-256=${toBase64Url(await crypto.subtle.digest('SHA-256', bytes))}`;

/**
 * Returns the record of an object, or undefined if the object is deleted or the message is no record.
 * @param {StoredMessage | undefined} message
 * @returns {ObjectRecord | undefined}
 */
export function recordOf(message) {
    const record = message && parseObject(decode(message.data));
    if (typeof record?.name !== 'string' || record.deleted) return undefined;
    return { ...record, name: record.name, nuid: `${record.nuid ?? ''}`, size: Number(record.size ?? 0) };
}

export class ObjectStore {
    #context;

    /**
     * @param {Context} context
     * @param {string} bucket
     */
    constructor(context, bucket) {
        this.#context = context;
        this.bucket = bucket;
        this.stream = `OBJ_${bucket}`;
    }

    /**
     * Returns the subjects that an object's record can have, and their last messages. nats.js encodes names as Latin-1.
     * @param {string} name
     */
    async #recordsOf(name) {
        const { js } = this.#context,
            info = await js.streamInfo(this.stream);
        const forms = [
            encode(name),
            ...(/^[\0-\xff]*$/.test(name) ? [Uint8Array.from(name, (letter) => letter.charCodeAt(0))] : []),
        ];
        const subjects = [...new Set(forms.map((form) => `$O.${this.bucket}.M.${toBase64Url(form)}`))];
        return {
            subjects,
            messages: await Promise.all(subjects.map((subject) => js.message(info, { last_by_subj: subject }))),
        };
    }

    /**
     * Returns the subject of an object's record, and the last message on it.
     * @param {string} name
     */
    async find(name) {
        const {
            subjects,
            messages: [message, other],
        } = await this.#recordsOf(name);
        const last = (other?.seq ?? 0n) > (message?.seq ?? 0n) ? other : message;
        return { subject: last?.subject ?? subjects[0], message: last };
    }

    /**
     * Like `find`, but returns an object whose name has another Unicode normalization if only that exists.
     * @param {string} typed
     */
    async findAlike(typed) {
        const names = [...new Set([typed, typed.normalize('NFC'), typed.normalize('NFD')])],
            all = await Promise.all(names.map(async (name) => ({ name, ...(await this.find(name)) })));
        return all.find(({ message }) => recordOf(message)) ?? all[0];
    }

    /**
     * Returns the last message on the subject of a record.
     * @param {string} subject
     */
    async read(subject) {
        const { js } = this.#context;
        return js.message(await js.streamInfo(this.stream), { last_by_subj: subject });
    }

    /**
     * Stores a file in place of `earlier`, whose description, headers and metadata stay. That object stays until the new
     * one is complete. After a failure or a cancellation, the chunks are removed. Returns false if those of the earlier
     * object could not be removed.
     * @param {File} file
     * @param {string} name
     * @param {Awaited<ReturnType<ObjectStore['find']>>} earlier what the user has seen under that name
     * @param {(done: number) => void} onProgress
     * @param {AbortSignal} cancelled
     */
    async put(file, name, earlier, onProgress, cancelled) {
        const { nc } = this.#context,
            replaced = recordOf(earlier.message);
        await this.#checkMayPurge(replaced);
        const bytes = new Uint8Array(await file.arrayBuffer());
        const chunk = nc.info.max_payload > 0 ? Math.min(CHUNK, nc.info.max_payload) : CHUNK;
        const offsets = Array.from({ length: Math.ceil(bytes.length / chunk) }, (_, i) => i * chunk);
        const record = {
            name,
            description: replaced?.description,
            headers: replaced?.headers,
            metadata: replaced?.metadata,
            bucket: this.bucket,
            nuid: randomToken(),
            size: bytes.length,
            chunks: offsets.length,
            digest: await digestOf(bytes),
            mtime: new Date().toISOString(),
            options: { max_chunk_size: chunk },
        };
        let recording = false;
        try {
            // A chunk that was sent again could be stored out of order, so these requests are never repeated.
            let stored = 0;
            const send = async (/** @type {number} */ at) => {
                cancelled.throwIfAborted();
                const reply = parseObject(
                    decode(
                        (
                            await nc.request(this.#chunks(record), bytes.subarray(at, at + chunk), {
                                timeout: 60000,
                                accepts: isPubAck,
                            })
                        ).data,
                    ),
                );
                if (reply?.error !== undefined) throw new ApiError(reply.error);
                onProgress(++stored / offsets.length);
            };
            for (let room = PACE_FIRST_BYTES; stored < offsets.length;) {
                const began = performance.now();
                await mapSome(offsets.slice(stored, stored + Math.ceil(room / chunk)), send);
                room = paced(room, began);
            }
            const { message } = await this.find(name);
            if (message?.seq !== earlier.message?.seq || message?.time !== earlier.message?.time)
                throw new Error(CHANGED);
            await this.#checkChunks(record);
            cancelled.throwIfAborted();
            recording = true;
            await this.#write(earlier.subject, record, earlier.message);
        } catch (error) {
            // Without a reply the record may be stored, and then needs its chunks.
            if (recording && error instanceof NoReplyError) throw error;
            const cleanup = this.#purgeWhenConnected(record);
            if (nc.online) await cleanup;
            if (isFull(error))
                throw new Error(
                    'The store is full, so the object was not stored. Interrupted uploads take room too: see Leftovers.',
                    { cause: error },
                );
            throw error instanceof NoReplyError ? new Error(`${error.message} The object was not stored.`) : error;
        }
        return this.#purge(replaced).then(
            () => true,
            () => false,
        );
    }

    /** Returns the uploads that no record names. */
    async leftovers() {
        const { js } = this.#context,
            prefix = `$O.${this.bucket}.C.`;
        // The chunks are listed before the records, so an upload that ends meanwhile is seen with its record.
        const info = await js.streamInfo(this.stream, { subjects_filter: `${prefix}*` }, 30000),
            uploads = new Map(Object.entries(info.state.subjects ?? {}));
        if (uploads.size < (info.total ?? 0)) throw new Error('The store has too many objects to look for leftovers.');
        /** @param {StoredMessage[]} messages */
        const spare = (messages) => {
            for (const { seq, data } of messages) {
                const record = parseObject(decode(data));
                if (record === undefined)
                    throw new Error(`The record in message ${seq} cannot be read, so it may name any chunks.`);
                if (!record.deleted) uploads.delete(prefix + record.nuid);
            }
        };
        // A follower that answers a direct get may lack the latest records.
        const allowsDirect = info.config.allow_direct && !(info.config.num_replicas > 1),
            source = { ...info, config: { ...info.config, allow_direct: allowsDirect } },
            records = { filter: `$O.${this.bucket}.M.>`, after: 0n, rounds: CATCH_UP_ROUNDS };
        if (!(await catchUp(js, source, records, spare)) && uploads.size > 0)
            throw new Error(
                'The records change faster than this page reads them, so it cannot tell which chunks are left over.',
            );
        const found = await mapSome([...uploads], async ([subject, chunks]) => {
            const last = await js.message(info, { last_by_subj: subject });
            const isRecent = !(Date.parse(info.ts ?? '') - Date.parse(last?.time ?? '') >= LEFT_OVER_MS);
            return last ? [{ nuid: subject.slice(prefix.length), chunks, lastSeq: last.seq, isRecent }] : [];
        });
        return found.flat();
    }

    /**
     * Removes the chunks that `leftovers` has seen, and no later ones. Returns their number.
     * @type {(leftover: Leftover) => Promise<number>}
     */
    purgeLeftover = async (leftover) =>
        (
            await this.#context.js.call(`STREAM.PURGE.${this.stream}`, {
                filter: this.#chunks(leftover),
                seq: leftover.lastSeq + 1n,
            })
        ).purged;

    /**
     * Returns the bytes of an object, after checking their digest.
     * @param {ObjectRecord} record
     * @param {(done: number) => void} onProgress
     * @param {AbortSignal} cancelled
     */
    async get(record, onProgress, cancelled) {
        const { js } = this.#context,
            info = await js.streamInfo(this.stream);
        const chunks = [];
        let size = 0;
        for await (const { messages } of walk(js, info, { filter: this.#chunks(record), chunk: CHUNK })) {
            cancelled.throwIfAborted();
            for (const { data } of messages) {
                if (size >= record.size) break;
                chunks.push(data);
                size += data.length;
            }
            if (size >= record.size) break;
            onProgress(size / record.size);
        }
        const bytes = concat(chunks);
        if ((await digestOf(bytes)).replace(/=+$/, '') !== `${record.digest}`.replace(/=+$/, ''))
            throw new Error('The object does not match its digest. It is damaged, or was replaced meanwhile.');
        return bytes;
    }

    /** @param {StoredMessage & { name: string }} row An older record of that name goes first, or it would take its place. */
    async delete(row) {
        const { messages } = await this.#recordsOf(row.name);
        for (const twin of messages) {
            if (twin !== undefined && twin.seq < row.seq && recordOf(twin) !== undefined)
                await this.#deleteRecord(twin);
        }
        await this.#deleteRecord(row);
    }

    /** @param {StoredMessage} message the record as it was listed */
    async #deleteRecord(message) {
        const record = recordOf(message);
        await this.#checkMayPurge(record);
        await this.#write(
            message.subject,
            { ...record, deleted: true, size: 0, chunks: 0, digest: undefined },
            message,
        );
        await this.#purge(record);
    }

    /** @param {{ nuid: string }} record */
    #chunks({ nuid }) {
        return `$O.${this.bucket}.C.${token(nuid)}`;
    }

    /**
     * Replaces a record, unless another client has replaced `earlier` meanwhile.
     * @param {string} subject
     * @param {object} record
     * @param {StoredMessage | undefined} earlier
     */
    #write(subject, record, earlier) {
        return this.#context.js
            .store(subject, encode(stringify(record)), [
                ['Nats-Rollup', 'sub'],
                ['Nats-Expected-Last-Subject-Sequence', `${earlier?.seq ?? 0}`],
            ])
            .catch((error) => {
                throw hasCode(error, ERRORS.wrongSequence, ERRORS.sequenceInFlight) ? new Error(CHANGED) : error;
            });
    }

    /** @param {{ nuid: string, chunks: number }} record Throws unless the store has all chunks of an upload. */
    async #checkChunks(record) {
        const subject = this.#chunks(record),
            { state } = await this.#context.js.streamInfo(this.stream, { subjects_filter: subject });
        if ((state.subjects?.[subject] ?? 0) !== record.chunks)
            throw new Error(
                'A purge or a limit of the store has removed chunks during the upload, so the object was not stored.',
            );
    }

    /** @param {ObjectRecord | undefined} record A purge of chunks that do not exist tests the right, before the record is gone. */
    #checkMayPurge(record) {
        return this.#purge(record?.nuid ? { nuid: randomToken() } : undefined);
    }

    /** @param {{ nuid: string }} record Removes the chunks of a failed upload, if need be after a reconnect. Never rejects. */
    async #purgeWhenConnected(record) {
        const { nc } = this.#context;
        while (!nc.isClosed) {
            try {
                return await this.#purge(record);
            } catch (error) {
                // These chunks are found as leftovers a day later.
                if (
                    error instanceof PermissionError ||
                    error instanceof ApiError ||
                    (nc.online && !(error instanceof NoReplyError))
                )
                    return console.warn('The chunks of a failed upload remain.', error);
            }
            await new Promise((done) => setTimeout(done, CLEANUP_RETRY_MS));
        }
    }

    /** @param {{ nuid: string } | undefined} record A link has no chunks. */
    async #purge(record) {
        if (record?.nuid) await this.#context.js.call(`STREAM.PURGE.${this.stream}`, { filter: this.#chunks(record) });
    }
}
