// The address of a view is the URL's fragment, such as #stream?stream=ORDERS. It is never sent to the server.
import { h } from './dom.js';

/** @type {(page: string, params?: Params) => string} */
export function address(page, params = {}) {
    const query = new URLSearchParams(
        Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])),
    ).toString();
    return `#${page}${query && `?${query}`}`;
}

/** @returns {{ page: string, params: Params }} */
export function here() {
    const [, page = '', query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
    return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

/** @type {(changes: Params) => string} the address of this view with other parameters */
export const changed = (changes) => address(here().page, { ...here().params, ...changes });

/**
 * Changes parameters of the open view and its address, without drawing the view anew.
 * @type {(params: Params, changes: Params) => void}
 */
export function setParams(params, changes) {
    Object.assign(params, changes);
    history.replaceState(history.state, '', changed(changes));
}

/**
 * Opens an address, also if it is the present one.
 * @param {string} target
 */
export function go(target) {
    if (target === location.hash) {
        history.replaceState(null, ''); // The view begins anew, and not at its remembered place.
        dispatchEvent(new HashChangeEvent('hashchange'));
    } else {
        location.hash = target;
    }
}

/** @type {(text: Child, page: string, params?: Params) => HTMLAnchorElement} */
export const link = (text, page, params) => h('a', { href: address(page, params) }, text);
