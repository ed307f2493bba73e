// What the server says about the user: the account, the permissions, and the account's problems.
import { decode, encode } from '../text/bytes.js';
import { parseObject } from '../text/json.js';

const USER_INFO = '$SYS.REQ.USER.INFO';
const TIMEOUT_MS = 1500;

/** @type {(pattern: string, subject: string, partly: boolean) => boolean} whether it covers the subject, or a part of it */
function covers(pattern, subject, partly) {
    const outer = pattern.split('.'),
        inner = subject.split('.');
    for (const [i, word] of outer.entries()) {
        if (i === inner.length) return false;
        if (word === '>' || inner[i] === '>') return word === '>' || partly;
        if (word !== '*' && word !== inner[i] && !(partly && inner[i] === '*')) return false;
    }
    return outer.length === inner.length;
}

/**
 * Returns whether the permissions let the user publish to the subject. A wildcard in it stands for what the user is yet
 * to choose. The page only hides buttons by this, and the server decides.
 * @type {(permission: { allow?: string[], deny?: string[] } | undefined, subject: string) => boolean}
 */
export const permits = ({ allow, deny } = {}, subject) =>
    (!allow?.length || allow.some((pattern) => covers(pattern, subject, true))) &&
    !deny?.some((pattern) => covers(pattern, subject, false));

/**
 * Returns the server's reply, or undefined if the user may not ask or nothing replies.
 * @type {(nc: Context['nc']) => Promise<UserInfo | undefined>}
 */
export async function userInfo(nc) {
    const reply = await nc
        .request(USER_INFO, encode('{"midge_problems":true}'), { timeout: TIMEOUT_MS })
        .catch(() => undefined);
    const info = reply && parseObject(decode(reply.data));
    return info?.data ? /** @type {UserInfo} */ (info) : undefined;
}

/** @type {(pattern: string, subject: string) => boolean} whether the pattern matches all that the subject can match */
export const includes = (pattern, subject) => covers(pattern, subject, false);

/** @type {(a: string, b: string) => boolean} whether some subject matches both patterns */
export const overlaps = (a, b) => covers(a, b, true);
