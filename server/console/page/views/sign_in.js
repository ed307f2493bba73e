// The sign-in form.
import { Connection, LoginError } from '../nats/connection.js';
import { JetStream } from '../nats/jetstream.js';
import { certificateLogin, fileLogin, passwordLogin, tokenLogin } from '../nats/logins.js';
import { beginSignIn, configuredIssuers, finishSignIn, hasReturned } from '../nats/oidc.js';
import { field, input } from '../ui/dialog.js';
import { h, show } from '../ui/dom.js';
import { explain } from '../ui/panel.js';
import { button, notice } from '../ui/widgets.js';

const FILE_MAX = 1 << 20;

/** @typedef {{ nc: Connection, js: JetStream, user?: string, domain: string }} Session */

/** @type {(name: string, autocomplete: string) => HTMLInputElement} */
const secret = (name, autocomplete) => h('input', { name, type: 'password', autocomplete, required: true });

/** @returns {Map<string, { body: Child, login(): Promise<Login> }>} */
function methods() {
    const user = h('input', { name: 'user', autocomplete: 'username', autocapitalize: 'off', required: true });
    const password = secret('password', 'current-password'),
        token = secret('token', 'off');
    const file = h('input', { name: 'credentials', type: 'file', required: true });
    return new Map([
        [
            'Password',
            {
                body: [field('User', user), field('Password', password)],
                login: async () => passwordLogin(user.value, password.value),
            },
        ],
        ['Token', { body: field('Token', token), login: async () => tokenLogin(token.value.trim(), 'token') }],
        [
            'Credentials file',
            {
                body: field('Credentials file', file, 'A .creds file or an nkey seed. The seed stays in this browser.'),
                login: async () => fileLogin((await file.files?.[0].slice(0, FILE_MAX).text()) ?? ''),
            },
        ],
    ]);
}

/** @param {unknown} error */
function problemOf(error) {
    if (!(error instanceof LoginError)) return explain(error);
    return (
        error.message !== '' &&
        notice(
            'error',
            /^Authorization Violation$/i.test(error.message)
                ? 'The server has refused these credentials.'
                : error.message,
        )
    );
}

/**
 * Returns a session. At the first visit, the form is left out if the server needs no login, or an issuer has sent the user back.
 * @param {HTMLElement} main
 * @param {{ first: boolean, refusal?: Error, server?: Partial<ServerInfo> }} state `server` is that of the last session
 * @returns {Promise<Session>}
 */
export async function signIn(main, { first, refusal, server = { auth_required: true } }) {
    const domain = input('domain', sessionStorage.getItem('domain') ?? ''),
        inbox = input('inbox', sessionStorage.getItem('inbox') ?? '', '_INBOX');
    const more = h(
        'details',
        { open: domain.value !== '' || inbox.value !== '' },
        h('summary', '', 'Domain and inbox prefix'),
        h(
            'div',
            'stack',
            field('JetStream domain', domain),
            field('Inbox prefix', inbox, 'For a user who may not subscribe to _INBOX.>'),
        ),
    );
    const problem = h(
        'div',
        'stack',
        refusal && notice('warning', `The server has ended your session: ${refusal.message}`),
    );

    const remember = () => [domain, inbox].forEach(({ name, value }) => sessionStorage.setItem(name, value.trim()));
    const issuers = await configuredIssuers().catch((error) => {
        show(problem, explain(error));
        return [];
    });

    /** @param {() => Promise<Login | undefined>} getLogin */
    const attempt = async (getLogin) => {
        try {
            const login = await getLogin(),
                options = { domain: domain.value.trim(), inbox: inbox.value.trim() };
            const nc = new Connection(login, options.inbox || '_INBOX'),
                js = new JetStream(nc, options);
            await nc.open().finally(() => (server = nc.info));
            remember();
            return { nc, js, user: login?.name, domain: options.domain };
        } catch (error) {
            show(
                problem,
                error instanceof LoginError && error.message === '' && !first
                    ? notice('error', 'This server needs a login.')
                    : problemOf(error),
            );
            more.open ||= error instanceof LoginError && error.message.includes('inbox prefix');
            return undefined;
        }
    };
    if (first) show(main, h('div', 'soft loading', 'Connecting…'));
    const automatic = first
        ? await attempt(async () => (hasReturned() ? finishSignIn(issuers) : undefined))
        : undefined;
    if (automatic !== undefined) return automatic;
    first = false;

    const { promise, resolve } = Promise.withResolvers();
    const ways = methods(),
        switcher = h('div', { class: 'switch', role: 'group', 'aria-label': 'Method' }),
        body = h('div', 'stack');
    const submit = h('button', issuers.length > 0 ? '' : 'primary', 'Sign in');
    const elsewhere = issuers.map((issuer) =>
        button(
            `Sign in at ${issuer.issuer.replace(/^https?:\/\/|\/$/g, '')}`,
            () => {
                remember();
                beginSignIn(issuer).catch((error) => show(problem, explain(error)));
            },
            'primary',
        ),
    );
    let chosen = 'Password';
    /** @param {string} name */
    const choose = (name) => {
        chosen = name;
        show(
            switcher,
            [...ways.keys()].map((way) =>
                h('button', { type: 'button', 'aria-pressed': `${way === name}`, onclick: () => choose(way) }, way),
            ),
        );
        body.replaceChildren(h('div', 'stack', ways.get(name)?.body));
        body.querySelector('input')?.focus();
    };
    /** @param {() => Promise<Login | undefined>} getLogin */
    const enter = async (getLogin) => {
        submit.disabled = true;
        show(problem, h('p', 'soft', 'Signing in…'));
        const session = await attempt(getLogin);
        submit.disabled = false;
        if (session !== undefined) resolve(session);
    };
    const onsubmit = (/** @type {Event} */ event) => {
        event.preventDefault();
        enter(async () => ways.get(chosen)?.login());
    };
    document.title = 'Sign in · midge console';
    main.replaceChildren(
        h(
            'form',
            { class: 'card stack sign-in', onsubmit },
            h('h1', '', 'Sign in'),
            h(
                'p',
                'soft',
                'Use the credentials of a NATS user. The console can do what that user may do, ',
                'and forgets them when you close or reload the page.',
            ),
            elsewhere,
            issuers.length > 0 && h('div', 'soft or', 'or'),
            switcher,
            body,
            more,
            problem,
            submit,
            server.auth_required
                ? server.tls_verify && button('Use my client certificate', () => enter(async () => certificateLogin))
                : button('Go on without a login', () => enter(async () => undefined)),
        ),
    );
    choose(chosen);
    elsewhere.at(0)?.focus();
    return promise;
}
