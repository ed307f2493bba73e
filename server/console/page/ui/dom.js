// Builds and updates elements. Strings become text nodes and attribute values, and are never parsed as markup.

/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */

/** @type {(child: Child) => (Node | string)[]} */
const flatten = (child) =>
    Array.isArray(child) ? child.flatMap(flatten) : child === undefined || child === false ? [] : [child];

/**
 * @template {Element} E
 * @param {E} element
 * @param {string | Attributes} attributes a string is the class
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
    for (const [name, value] of Object.entries(
        typeof attributes === 'string' ? { class: attributes || undefined } : attributes,
    )) {
        if (typeof value === 'function') Object.assign(element, { [name]: value });
        else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? '' : `${value}`);
    }
    flatten(children).forEach((child) => element.append(child));
    return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string | Attributes} [attributes]
 * @param {Child[]} children
 */
export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

/** @type {(tag: string, attributes: Attributes, ...children: Child[]) => SVGElement} */
export const svg = (tag, attributes, ...children) =>
    fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

/** @type {WeakSet<Node>} */
const kept = new WeakSet();

/**
 * Marks an element that has a state of its own. `show` then places it as it is, and never patches it.
 * @template {Node} N
 * @param {N} node
 */
export function keep(node) {
    kept.add(node);
    return node;
}

/** @type {(old: Node, fresh: Node) => void} */
function patch(old, fresh) {
    if (old instanceof Element && fresh instanceof Element) {
        old.getAttributeNames()
            .filter((name) => !fresh.hasAttribute(name))
            .forEach((name) => old.removeAttribute(name));
        for (const { name, value } of fresh.attributes) {
            if (old.getAttribute(name) !== value) old.setAttribute(name, value);
        }
        if (old instanceof HTMLElement && fresh instanceof HTMLElement) old.onclick = fresh.onclick;
        show(old, [...fresh.childNodes]);
    } else if (old.nodeValue !== fresh.nodeValue) {
        old.nodeValue = fresh.nodeValue;
    }
}

/**
 * Makes `box` show the children. Nodes that are already there are patched and not replaced, so that a refresh does not
 * end a selection, a click or the focus.
 * @param {Element} box
 * @param {Child[]} children
 */
export function show(box, ...children) {
    const nodes = flatten(children).map((child) =>
        typeof child === 'string' ? document.createTextNode(child) : child,
    );
    const wanted = new Set(nodes);
    [...box.childNodes].filter((old) => kept.has(old) && !wanted.has(old)).forEach((old) => old.remove());
    nodes.forEach((fresh, i) => {
        const old = box.childNodes.item(i);
        if (old === fresh) return;
        if (old === null || kept.has(old) || kept.has(fresh)) box.insertBefore(fresh, old);
        else if (old.nodeName === fresh.nodeName) patch(old, fresh);
        else old.replaceWith(fresh);
    });
    while (box.childNodes.length > nodes.length) box.lastChild?.remove();
}
