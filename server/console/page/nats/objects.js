// The object store, in the format of the NATS client libraries: chunks on $O.BUCKET.C.NUID, and a record on $O.BUCKET.M.NAME.
import { concat, decode, encode, randomToken, toBase64Url } from '../text/bytes.js';
import { parseObject, stringify } from '../text/json.js';
import { walk } from './browse.js';
import { NoReplyError } from './connection.js';
import { mapSome, token } from './jetstream.js';

/** WebCrypto computes a digest only of bytes that are all in memory. */
export const OBJECT_MAX = 512 << 20;
const CHUNK = 128 << 10;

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
     * Returns the subject of an object's record, and the last message on it. nats.js encodes names as Latin-1.
     * @param {string} name
     */
    async find(name) {
        const { js } = this.#context,
            info = await js.streamInfo(this.stream);
        const forms = [
            encode(name),
            ...(/^[\0-\xff]*$/.test(name) ? [Uint8Array.from(name, (letter) => letter.charCodeAt(0))] : []),
        ];
        const subjects = [...new Set(forms.map((form) => `$O.${this.bucket}.M.${toBase64Url(form)}`))];
        const [message, other] = await Promise.all(
            subjects.map((subject) => js.message(info, { last_by_subj: subject })),
        );
        const last = (other?.seq ?? 0n) > (message?.seq ?? 0n) ? other : message;
        return { subject: last?.subject ?? subjects[0], message: last };
    }

    /**
     * Stores a file. An earlier object of its name stays until the new one is complete.
     * @param {File} file
     * @param {string} name
     * @param {(done: number) => void} onProgress
     */
    async put(file, name, onProgress) {
        const { nc } = this.#context;
        const bytes = new Uint8Array(await file.arrayBuffer());
        const chunk = nc.info.max_payload > 0 ? Math.min(CHUNK, nc.info.max_payload) : CHUNK;
        const offsets = Array.from({ length: Math.ceil(bytes.length / chunk) }, (_, i) => i * chunk);
        const record = {
            name,
            bucket: this.bucket,
            nuid: randomToken(),
            size: bytes.length,
            chunks: offsets.length,
            digest: await digestOf(bytes),
            mtime: new Date().toISOString(),
            options: { max_chunk_size: chunk },
        };
        let earlier,
            recording = false;
        try {
            // A chunk that was sent again could be stored out of order, so these requests are never repeated.
            let stored = 0;
            await mapSome(offsets, async (at) => {
                const reply = parseObject(
                    decode(
                        (await nc.request(this.#chunks(record), bytes.subarray(at, at + chunk), { timeout: 60000 }))
                            .data,
                    ),
                );
                if (reply?.seq === undefined || reply.error !== undefined)
                    throw new Error(`A chunk was refused: ${reply?.error?.description}`);
                onProgress(++stored / offsets.length);
            });
            earlier = await this.find(name);
            recording = true;
            await this.#write(earlier.subject, record, earlier.message);
        } catch (error) {
            // Without a reply the record may be stored, and then needs its chunks.
            if (!(recording && error instanceof NoReplyError))
                await this.#purge(record).catch((cause) =>
                    console.warn('The chunks of a failed upload remain.', cause),
                );
            throw error;
        }
        await this.#purge(recordOf(earlier.message));
    }

    /**
     * Returns the bytes of an object, after checking their digest.
     * @param {ObjectRecord} record
     * @param {(done: number) => void} onProgress
     */
    async get(record, onProgress) {
        const { js } = this.#context,
            info = await js.streamInfo(this.stream);
        const chunks = [];
        let size = 0;
        for await (const { messages } of walk(js, info, { filter: this.#chunks(record) })) {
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

    /** @param {StoredMessage} message the record as it was listed */
    async delete(message) {
        const record = recordOf(message);
        // A purge of chunks that do not exist tests the right, before the record is gone.
        await this.#purge(record?.nuid ? { nuid: randomToken() } : undefined);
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
        return this.#context.js.request(subject, encode(stringify(record)), {
            headers: [
                ['Nats-Rollup', 'sub'],
                ['Nats-Expected-Last-Subject-Sequence', `${earlier?.seq ?? 0}`],
            ],
        });
    }

    /** @param {{ nuid: string } | undefined} record A link has no chunks. */
    async #purge(record) {
        if (record?.nuid) await this.#context.js.call(`STREAM.PURGE.${this.stream}`, { filter: this.#chunks(record) });
    }
}
