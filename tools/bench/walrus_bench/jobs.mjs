// jobs.mjs SIDE ROW AT_ONCE JOBS - runs a row of rows_jobs.py in Node.js, and prints its figure.
// Each side has three attempts for a job of 100 bytes. walrus uses the worker and the producer of examples/workers.
import {createRequire} from 'node:module';
import {setTimeout as sleep} from 'node:timers/promises';
import {Producer} from './producer.js';
import {work} from './worker.js';

const IDLE_MS = 10;
const range = count => [...Array(count).keys()];
const payloadOf = number => `${number}`.padStart(100, '0');

// A side has add(number), and start(atOnce, run). That returns a function which waits until the running jobs are finished.
const sides = {
    walrus() {
        const producer = new Producer('mnt', 'jobs');
        return {
            add: number => producer.add(payloadOf(number)),
            start(atOnce, run) {
                const stopping = new AbortController();
                const worker = work('mnt/.work/jobs', job => run(Number(job.payload.toString())), {atOnce, signal: stopping.signal});
                return () => (stopping.abort(), worker);
            },
            [Symbol.asyncDispose]: () => producer[Symbol.asyncDispose](),
        };
    },
    bullmq() {
        const {Queue, Worker} = createRequire(import.meta.url)('bullmq');
        const connection = {path: 'redis.socket'};
        const queue = new Queue('jobs', {connection, defaultJobOptions: {attempts: 3, removeOnComplete: true}});
        return {
            add: number => queue.add('job', payloadOf(number)),
            start(concurrency, run) {
                const worker = new Worker('jobs', async job => run(Number(job.data)), {connection, concurrency});
                return () => worker.close();
            },
            [Symbol.asyncDispose]: () => queue.close(),
        };
    },
};

async function addAll(side, atOnce, count) {
    const numbers = range(count).values();
    await Promise.all(range(atOnce).map(async () => { for (const number of numbers) await side.add(number); }));
}

// The time ends at the last job, without the worker's exit, and begins at the first unless `adding` runs beside it.
async function workAll(side, atOnce, count, adding) {
    const left = new Set(range(count)), done = Promise.withResolvers();
    let begin = adding && performance.now();
    const stop = side.start(atOnce, number => {
        begin ??= performance.now();
        if (!left.delete(number)) done.reject(new Error(`job ${number} has run twice`));
        if (left.size === 0) done.resolve(performance.now());
    });
    const [end] = await Promise.all([done.promise, adding?.()]).finally(stop);
    return count * 1000 / (end - begin);
}

const rows = {
    async backlog(side, atOnce, count) {
        await addAll(side, 64, count);
        return workAll(side, atOnce, count);
    },
    both: (side, atOnce, count) => workAll(side, atOnce, count, () => addAll(side, atOnce, count)),
    async idle(side, atOnce, count) {
        let started;
        const stop = side.start(atOnce, () => started.resolve(performance.now())), times = [];
        for (const number of range(count)) {
            await sleep(IDLE_MS);
            started = Promise.withResolvers();
            const begin = performance.now();
            times.push((await Promise.all([started.promise, side.add(number)]))[0] - begin);
        }
        await stop();
        return times.toSorted((a, b) => a - b)[count >> 1];
    },
};

const [name, row, atOnce, count] = process.argv.slice(2);
await using side = sides[name]();
await rows[row](side, Number(atOnce), Math.ceil(count / 2)); // so that the code of both sides is compiled
console.log(`${await rows[row](side, Number(atOnce), Number(count))}`);
