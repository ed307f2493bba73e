// Builds and updates elements. Strings become text nodes and attribute values, and are never parsed as markup.

/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */

/** @type {WeakSet<Node>} */
const kept = new WeakSet();
/** @type {WeakMap<Node, Node>} the kept element for each placeholder */
const standsFor = new WeakMap();

/**
 * Returns a placeholder for a kept element that is on the page. Appending the element itself to a new tree would take it
 * off the page, which ends its scroll position, selection and focus. `show` resolves the placeholder.
 * @param {Node} child
 */
function placed(child) {
    if (!kept.has(child) || !child.isConnected) return child;
    const placeholder = document.createComment('');
    standsFor.set(placeholder, child);
    return placeholder;
}

/** @type {(child: Child) => (Node | string)[]} */
const flatten = (child) =>
    Array.isArray(child) ? child.flatMap(flatten) : child === undefined || child === false ? [] : [child];

/**
 * Shows the controls that reorder text, such as U+202E, as escapes. Editors and blocks such as a command keep
 * their text, because the user saves or copies it.
 * @type {(parent: Element, text: string) => string}
 */
const inOrder = (parent, text) =>
    parent.localName === 'textarea' || parent.localName === 'pre'
        ? text
        : text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (c) => `\\u${c.charCodeAt(0).toString(16)}`);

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
    flatten(children).forEach((child) =>
        element.append(typeof child === 'string' ? inOrder(element, child) : placed(child)),
    );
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

/**
 * Marks an element that has a state of its own. `show` then places it as it is, and never patches it.
 * @template {Node} N
 * @param {N} node
 */
export function keep(node) {
    kept.add(node);
    return node;
}

/** @type {(node: Node) => boolean} */
export function isSelected(node) {
    const selection = getSelection();
    return selection !== null && !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(node);
}

/** @type {(node: Node) => boolean} Moving such a node would end the focus or the selection. */
const isInUse = (node) => node.contains(document.activeElement) || isSelected(node);

/** @type {(tree: Node) => Node[]} */
function placeholdersIn(tree) {
    const found = [],
        walker = document.createTreeWalker(tree, NodeFilter.SHOW_COMMENT);
    while (walker.nextNode()) found.push(walker.currentNode);
    return found;
}

/** @type {(node: Node) => string | undefined} */
const keyOf = (node) => (node instanceof HTMLElement ? node.dataset.key : undefined);

/** @type {((node: Node) => string)[]} Nodes are paired if these agree, by the first function if possible. */
const LIKENESSES = [
    (node) =>
        `${node.nodeName} ${keyOf(node) ?? (node instanceof Element ? node.getAttribute('class') : node.nodeValue)}`,
    (node) => `${node.nodeName} ${keyOf(node)}`,
];

/**
 * Returns for each fresh node the child of `box` that is to become it, if there is one.
 * @type {(box: Element, nodes: Node[]) => (Node | undefined)[]}
 */
function pair(box, nodes) {
    /** @type {Set<Node>} */
    const free = new Set([...box.childNodes].filter((old) => !kept.has(old)));
    const partners = nodes.map((fresh) => {
        if (kept.has(fresh) || fresh.parentNode === box) {
            free.delete(fresh);
            return fresh;
        }
        // The element around a kept one stays, whatever else has changed.
        const inner = placeholdersIn(fresh).map((placeholder) => standsFor.get(placeholder) ?? null);
        const around = inner.length > 0 && [...free].find((old) => inner.some((node) => old.contains(node)));
        return around && around.nodeName === fresh.nodeName && free.delete(around) ? around : undefined;
    });
    for (const likeness of LIKENESSES) {
        const alike = Map.groupBy(free, likeness);
        nodes.forEach((fresh, i) => {
            const old = (partners[i] ??= alike.get(likeness(fresh))?.shift());
            if (old !== undefined) free.delete(old);
        });
    }
    return partners;
}

/** @type {(old: Node, fresh: Node) => void} */
function patch(old, fresh) {
    if (old instanceof Element && fresh instanceof Element) {
        for (const name of old.getAttributeNames()) {
            if (!fresh.hasAttribute(name) && name !== 'open') old.removeAttribute(name);
        }
        for (const { name, value } of fresh.attributes) {
            if (old.getAttribute(name) !== value) old.setAttribute(name, value);
        }
        if (old instanceof HTMLElement && fresh instanceof HTMLElement) old.onclick = fresh.onclick;
        if (old instanceof HTMLInputElement && fresh instanceof HTMLInputElement) old.checked = fresh.checked;
        show(old, [...fresh.childNodes]);
    } else if (old.nodeValue !== fresh.nodeValue && !isSelected(old)) {
        old.nodeValue = fresh.nodeValue;
    }
}

/**
 * Makes `box` show the children, without disturbing the reader. A node that is already there is patched and not
 * replaced, and is found by its `data-key` if it has one. What has the focus or the selection is not moved, and selected
 * text keeps its words.
 * @param {Element} box
 * @param {Child[]} children
 */
export function show(box, ...children) {
    const nodes = flatten(children).map((child) =>
        typeof child === 'string' ? document.createTextNode(inOrder(box, child)) : (standsFor.get(child) ?? child),
    );
    const partners = pair(box, nodes);
    const wanted = nodes.map((fresh, i) => {
        const old = partners[i];
        if (old === undefined)
            placeholdersIn(fresh).forEach((at) => at.parentNode?.replaceChild(standsFor.get(at) ?? at, at));
        else if (old !== fresh) patch(old, fresh);
        return old ?? fresh;
    });
    const stays = new Set(wanted);
    [...box.childNodes].filter((old) => !stays.has(old)).forEach((old) => old.remove());
    /** @type {Node | null} */
    let next = box.firstChild;
    for (const node of wanted) {
        /** @type {boolean} */
        const isAhead =
            next !== null &&
            node.parentNode === box &&
            next.compareDocumentPosition(node) === Node.DOCUMENT_POSITION_FOLLOWING;
        if (node === next || (isAhead && isInUse(node))) next = node.nextSibling;
        else box.insertBefore(node, next);
    }
}
