// The small parts from which views are made.
import { ago, exact, localTime } from '../text/units.js';
import { changed, go, setParams } from './address.js';
import { h, keep } from './dom.js';

/** @typedef {'good' | 'warning' | 'error' | 'note'} Kind */

export const PAGE = 25;

/** @type {(kind: Kind, ...children: Child[]) => HTMLElement} */
export const notice = (kind, ...children) =>
    h('div', { class: `notice ${kind}`, role: kind === 'error' ? 'alert' : undefined }, children);

/** @type {(text: string, kind: Kind, title?: string) => HTMLElement} */
export const badge = (text, kind, title) => h('span', { class: `badge ${kind}`, title: title ?? text }, text);

/** @type {(isOnline: boolean, isPaused: boolean) => HTMLElement} the state of a view that follows new messages */
export const liveBadge = (isOnline, isPaused) =>
    !isOnline ? badge('not connected', 'warning') : isPaused ? badge('paused', 'note') : badge('live', 'good');

/** @type {(text: string, onclick: () => unknown, style?: 'primary' | 'danger') => HTMLButtonElement} */
export const button = (text, onclick, style) => h('button', { type: 'button', class: style, onclick }, text);

/** @type {(text: string, href: string | false) => HTMLElement} a link that looks like a button; disabled without an address */
export const linkButton = (text, href) =>
    href === false ? h('span', 'button disabled', text) : h('a', { class: 'button', href }, text);

/** @type {(...buttons: Child[]) => HTMLElement} */
export const actions = (...buttons) => h('div', 'actions', buttons);

/** @type {(title: string, ...rest: Child[]) => HTMLElement} */
export const head = (title, ...rest) => h('div', 'head', h('h2', '', title), rest);

/** @type {(...children: Child[]) => HTMLElement} */
export function card(...children) {
    const section = h('section', 'card stack', children),
        title = section.querySelector(':scope > .head > h2');
    if (title !== null) section.dataset.key = title.textContent;
    return section;
}

/** @type {(parents: HTMLElement[], title: string, badges: Child, ...buttons: Child[]) => HTMLElement} */
export const heading = (parents, title, badges, ...buttons) =>
    h(
        'div',
        'head heading',
        h(
            'h1',
            '',
            parents.map((parent) => [parent, h('span', 'soft', ' / ')]),
            h('bdi', '', title),
        ),
        badges,
        actions(buttons),
    );

/** @type {(title: string, text: Child, ...buttons: Child[]) => HTMLElement} */
export const empty = (title, text, ...buttons) =>
    h('div', 'empty', h('h3', '', title), h('p', 'soft', text), actions(buttons));

/** @type {(text: Child, title?: string) => HTMLElement} a name; outside a table's first column, two lines of it are shown */
export const name = (text, title) => h('div', { class: 'name', title }, text);

/** @type {(time: string | undefined) => HTMLElement | undefined} */
export const when = (time) => (time && ago(time) ? h('time', { title: localTime(time) }, ago(time)) : undefined);

/** @param {[label: string, value: Child, kind?: Kind | false][]} list A tile without a value is left out. */
export const tiles = (list) =>
    h(
        'div',
        'tiles',
        list.map(
            ([label, value, kind]) =>
                value !== undefined &&
                h('div', { class: 'card tile', 'data-key': label }, h('span', '', label), h('div', kind || '', value)),
        ),
    );

/** @param {[label: string, value: Child][]} list A fact without a value is left out. */
export const facts = (list) =>
    h(
        'dl',
        'facts',
        list.map(([label, value]) => value !== undefined && [h('dt', '', label), h('dd', '', value)]),
    );

/** @type {(params: Params) => number} */
export const offsetOf = (params) => Math.max(0, parseInt(params.offset ?? '') || 0);

/** @type {(offset: number, total: number, size?: number) => Child} */
export const pager = (offset, total, size = PAGE) =>
    (offset > 0 || total > size) &&
    h(
        'div',
        'pager',
        h(
            'span',
            'soft',
            `${exact(Math.min(total, offset + 1))}–${exact(Math.min(total, offset + size))} of ${exact(total)}`,
        ),
        linkButton('Previous', offset > 0 && changed({ offset: `${Math.max(0, offset - size) || ''}` })),
        linkButton('Next', offset + size < total && changed({ offset: `${offset + size}` })),
    );

/** @param {string} text Shows the parts between backticks as code, as the server's advice has them. */
export const prose = (text) => text.split('`').map((part, i) => (i % 2 === 1 ? h('code', '', part) : part));

/**
 * Returns a field that keeps its text in the parameter `search`, and calls `onChange` while the user types.
 * @param {Params} params
 * @param {string} label
 * @param {() => void} onChange
 */
export function searchField(params, label, onChange) {
    let timer = 0;
    const input = h('input', {
        type: 'search',
        name: 'search',
        placeholder: label,
        'aria-label': label,
        value: params.search,
        autocomplete: 'off',
        oninput() {
            setParams(params, { search: input.value, offset: undefined, from: undefined });
            clearTimeout(timer);
            timer = setTimeout(onChange, 150);
        },
    });
    return keep(input);
}

/**
 * Returns a form whose fields are parameters of the view's address.
 * @param {Params} params
 * @param {[name: string, label: string, example: string | Record<string, string>][]} fields An object has the choices.
 * @param {string} verb
 * @param {Params} [reset] the other parameters that change when the form is sent
 * @param {[label: string, changes: Params][]} [more] further buttons that send the form, with the parameters that they set
 */
export function filterForm(params, fields, verb, reset, more = []) {
    const inputs = fields.map(([key, , example]) =>
        typeof example === 'string'
            ? h('input', {
                  name: key,
                  placeholder: example,
                  value: params[key],
                  autocomplete: 'off',
                  spellcheck: 'false',
              })
            : h(
                  'select',
                  { name: key },
                  Object.entries(example).map(([value, text]) =>
                      h('option', { value, selected: value === params[key] }, text),
                  ),
              ),
    );
    const onsubmit = (/** @type {SubmitEvent} */ event) => {
        event.preventDefault();
        const typed = Object.fromEntries(inputs.map((input) => [input.name, input.value.trim()]));
        go(changed({ ...reset, ...typed, ...more.find(([text]) => text === event.submitter?.textContent)?.[1] }));
    };
    return keep(
        h(
            'form',
            { class: 'filters', onsubmit },
            fields.map(([, label], i) => h('label', { 'data-name': inputs[i].name }, h('span', '', label), inputs[i])),
            h('button', 'primary', verb),
            more.map(([label]) => h('button', '', label)),
        ),
    );
}

/** @type {(label: string, list: [text: Child, href: string, current: boolean][]) => HTMLElement} */
export const tabs = (label, list) =>
    h(
        'nav',
        { class: 'tabs', 'aria-label': label },
        list.map(([text, href, current]) => h('a', { href, 'aria-current': current && 'page' }, text)),
    );

/** @type {(text: string, kind?: Kind) => void} */
export function toast(text, kind = 'good') {
    const box = document.getElementById('toasts'),
        item = h('div', `notice ${kind}`, text);
    box?.replaceChildren(...box.querySelectorAll('.lasting'), item);
    setTimeout(() => item.remove(), kind === 'good' ? 5000 : 15000);
}

/** @type {(text: string) => HTMLElement} */
export const copyButton = (text) =>
    button('Copy', () =>
        navigator.clipboard.writeText(text).then(
            () => toast('Copied'),
            () => toast('The browser does not allow this page to copy.', 'warning'),
        ),
    );

/** @type {(line: string) => HTMLElement} */
export const commandBox = (line) =>
    h('div', 'command', h('span', 'soft', 'The same in a terminal'), h('pre', { tabindex: 0 }, line), copyButton(line));

/**
 * Saves bytes as a file. The type and the `download` attribute keep the browser from opening it in this origin.
 * @param {Bytes} bytes
 * @param {string} fileName
 */
export function save(bytes, fileName) {
    const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
    h('a', { href, download: fileName || 'download' }).click();
    setTimeout(() => URL.revokeObjectURL(href), 10000);
}

/** @param {ClusterInfo | undefined} cluster */
export const replicas = (cluster) =>
    cluster?.name && cluster.leader
        ? h(
              'span',
              'badges',
              badge(`★ ${cluster.leader}`, 'good', `${cluster.leader} is the leader`),
              cluster.replicas?.map((r) =>
                  badge(
                      r.name,
                      r.offline ? 'error' : r.current ? 'good' : 'warning',
                      `${r.name} is ${r.offline ? 'offline' : r.current ? 'current' : 'behind'}`,
                  ),
              ),
              cluster.midge_replica_ack === 'written'
                  ? badge(
                        'ack: written',
                        'note',
                        'A change is confirmed when every replica has written it, before the fsync',
                    )
                  : undefined,
          )
        : undefined;
