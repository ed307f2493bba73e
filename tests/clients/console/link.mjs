// link.mjs: a proxy between the browser and the console, which a test can slow down, stall and cut.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

export class Link {
    #budget = Infinity;
    #isCut = false;
    #rate = Infinity;
    #browsers = new Set();

    // `url` is the console's address, and the link's own is `link.url`.
    static async open(url) {
        const link = new Link();
        link.server = createServer((browser) => link.#accept(browser, new URL(url).port)).listen(0, '127.0.0.1').unref();
        await once(link.server, 'listening');
        link.url = `http://127.0.0.1:${link.server.address().port}/`;
        return link;
    }

    #accept(browser, port) {
        if (this.#isCut)
            return void browser.destroy();
        const server = connect(port, '127.0.0.1').setNoDelay();
        this.#browsers.add(browser.setNoDelay());
        for (const socket of [browser, server])
            socket.on('error', () => {}).on('close', () => [this.#browsers.delete(browser), browser.destroy(), server.end()]);
        server.on('data', this.#carrier(browser));
        const send = this.#carrier(server);
        browser.on('data', (bytes) => {
            send(bytes);
            if ((this.#budget -= bytes.length) <= 0) {
                browser.pause();
                this.onStall?.();
            }
        });
    }

    // Returns a function that passes bytes on in their order, each piece when the link has had the time to carry it.
    #carrier(to) {
        let queue;
        return (bytes) => {
            if (this.#rate === Infinity && queue === undefined)
                return void to.write(bytes);
            queue = Promise.resolve(queue).then(() => to.destroyed || sleep(1000 * bytes.length / this.#rate)).then(() => to.write(bytes));
        };
    }

    throttle(bytesPerSecond) {
        this.#rate = bytesPerSecond;
    }

    // Lets so many more bytes of the browser through. Resolves when they have passed.
    stallAfter(bytes) {
        this.#budget = bytes;
        return new Promise((done) => (this.onStall = done));
    }

    // Ends all connections, and refuses new ones.
    cut() {
        this.#isCut = true;
        this.#browsers.forEach((browser) => browser.destroy());
    }

    mend() {
        [this.#budget, this.#rate, this.#isCut] = [Infinity, Infinity, false];
        this.#browsers.forEach((browser) => browser.resume());
    }
}
