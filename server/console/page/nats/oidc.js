// Signs in at an OpenID Connect issuer, by authorization code with PKCE (RFC 7636).
//
// The page leaves for the issuer, so the verifier waits in the tab's storage until the page returns. Tokens stay in memory.
import { encode, randomToken, toBase64Url } from '../text/bytes.js';
import { parseObject } from '../text/json.js';
import { claimsOf } from './logins.js';

const PENDING = 'oidc';
const TIMEOUT_MS = 10000;

/** @typedef {{ issuer: string, discovery_url: string, client_id: string, scopes: string[], audiences: string[], resource?: string }} Issuer */

const redirectUri = () => location.origin + location.pathname;

/** @type {(issuer: Issuer) => string} */
const scopeOf = ({ scopes }) => scopes.join(' ') || 'openid';

/**
 * @param {Issuer} issuer
 * @returns {Record<string, string>} the resource indicator of RFC 8707
 */
const resourceOf = ({ resource }) => (resource ? { resource } : {});

/** The pauses before a refresh is repeated after an outage of the issuer. */
const RETRY_PAUSES_MS = [1000, 2000, 4000, 8000, 15000, 30000, 60000];

class IssuerOutage extends Error {}

/**
 * @param {string} url
 * @param {Record<string, string>} [form] is sent by POST
 */
async function fetchJson(url, form) {
    const request = {
        credentials: /** @type {const} */ ('omit'),
        signal: AbortSignal.timeout(TIMEOUT_MS),
        ...(form && { method: 'POST', body: new URLSearchParams(form) }),
    };
    const response = await fetch(url, request).catch(() => {
        throw new IssuerOutage(`${url} cannot be reached, or does not allow requests from ${location.origin}.`);
    });
    const reply = parseObject(await response.text());
    if (response.status >= 500 || response.status === 429)
        throw new IssuerOutage(`${url} has replied: ${response.status}`);
    if (!response.ok || reply === undefined)
        throw new Error(`${url} has replied: ${reply?.error_description ?? reply?.error ?? response.status}`);
    return reply;
}

/** @type {() => Promise<Issuer[]>} the issuers of the server's configuration at which the console can sign in */
export const configuredIssuers = async () => (await fetchJson('settings.json')).issuers;

/** @param {Issuer} issuer */
async function discover({ issuer, discovery_url: url }) {
    const { issuer: named, authorization_endpoint: authorization, token_endpoint: token } = await fetchJson(url);
    if (named !== issuer) throw new Error(`${url} describes another issuer than ${issuer}.`);
    const endpoint = new URL(authorization);
    if (endpoint.protocol !== 'https:' && endpoint.origin !== new URL(url).origin)
        throw new Error(`The authorization endpoint of ${issuer} does not use https.`);
    if (![issuer, url].some((allowed) => URL.parse(allowed)?.origin === new URL(token).origin))
        throw new Error(
            `The token endpoint ${token} has another origin than its issuer, which the console's content policy does not allow.`,
        );
    return { endpoint, token: `${token}` };
}

/**
 * Leaves the page for the issuer's form.
 * @param {Issuer} issuer
 */
export async function beginSignIn(issuer) {
    const { endpoint } = await discover(issuer),
        verifier = randomToken(32),
        state = randomToken(16);
    const query = {
        response_type: 'code',
        client_id: issuer.client_id,
        redirect_uri: redirectUri(),
        scope: scopeOf(issuer),
        ...resourceOf(issuer),
        state,
        code_challenge: toBase64Url(await crypto.subtle.digest('SHA-256', encode(verifier))).replaceAll('=', ''),
        code_challenge_method: 'S256',
        // Some issuers choose the audience of the access token by this parameter, and the others ignore it.
        ...(!issuer.audiences.includes(issuer.client_id) && { audience: issuer.audiences[0] }),
    };
    Object.entries(query).forEach(([name, value]) => endpoint.searchParams.set(name, value));
    sessionStorage.setItem(PENDING, JSON.stringify({ issuer: issuer.issuer, verifier, state, view: location.hash }));
    location.assign(endpoint);
}

/**
 * Returns the token of a grant that is meant for the server. The server verifies it; the page only chooses.
 * @type {(issuer: Issuer, grant: Config) => string}
 */
function tokenOf({ audiences }, grant) {
    const token = [grant.access_token, grant.id_token].find((jwt) =>
        [claimsOf(`${jwt}`)?.aud].flat().some((aud) => audiences.includes(aud)),
    );
    if (token === undefined)
        throw new Error(`The issuer has returned no JWT for the audience ${audiences.join(' or ')}.`);
    return token;
}

/** Returns whether the address holds an issuer's response. */
export const hasReturned = () => new URLSearchParams(location.search).has('state');

/**
 * Exchanges the code in the address for a login, and restores the address of the view.
 * @param {Issuer[]} issuers
 * @returns {Promise<Login>}
 */
export async function finishSignIn(issuers) {
    const response = new URLSearchParams(location.search),
        pending = parseObject(sessionStorage.getItem(PENDING) ?? '');
    sessionStorage.removeItem(PENDING);
    history.replaceState(null, '', redirectUri() + (pending?.view ?? ''));
    const issuer = issuers.find((known) => known.issuer === pending?.issuer);
    if (
        issuer === undefined ||
        response.get('state') !== pending?.state ||
        (response.get('iss') ?? issuer.issuer) !== issuer.issuer
    )
        throw new Error('This response does not belong to a sign-in that was begun in this tab. Sign in again.');
    if (!response.has('code'))
        throw new Error(
            `The issuer has refused the sign-in: ${response.get('error_description') ?? response.get('error')}`,
        );

    const endpoint = (await discover(issuer)).token;
    /** @type {(form: Record<string, string>) => Promise<Config>} */
    const exchange = (form) => fetchJson(endpoint, { client_id: issuer.client_id, ...resourceOf(issuer), ...form });
    const grant = await exchange({
        grant_type: 'authorization_code',
        code: response.get('code') ?? '',
        redirect_uri: redirectUri(),
        code_verifier: pending.verifier,
    });
    const claims = { ...claimsOf(tokenOf(issuer, grant)), ...claimsOf(`${grant.id_token}`) };
    let token = tokenOf(issuer, grant),
        refreshToken = grant.refresh_token;

    /** @returns {Promise<void>} */
    const renew = async () => {
        // Entra needs the scopes again, and other issuers refuse any that they have not granted.
        const scope = grant.scope || scopeOf(issuer);
        const refresh = () => exchange({ grant_type: 'refresh_token', refresh_token: refreshToken, scope });
        let attempt = refresh();
        for (const pause of RETRY_PAUSES_MS) {
            attempt = attempt.catch(async (error) => {
                if (!(error instanceof IssuerOutage)) throw error;
                await new Promise((done) => setTimeout(done, pause));
                return refresh();
            });
        }
        const fresh = await attempt;
        refreshToken = fresh.refresh_token ?? refreshToken;
        token = tokenOf(issuer, fresh);
    };
    return {
        name: `${claims.preferred_username ?? claims.email ?? claims.sub}`,
        fields: async () => ({ auth_token: token }),
        renew: refreshToken && renew,
    };
}
