// A worker that doubles numbers, and tries anything else again later. Usage: node worker.js mnt/.work/jobs [AT_ONCE]
// It needs Node.js 26.
import fs from 'node:fs';
import {setTimeout as sleep} from 'node:timers/promises';

async function run(job) {
    if (!/^\d+\n$/.test(job)) throw new Error('not a number');
    fs.writeSync(1, `${BigInt(job) * 2n}\n`); // console.log() may return before the result is written
}

// A blocking read would occupy one of Node's four threads for files, and keep the process from exiting. Node cannot
// poll a file either, so the queue does not block, and an idle worker asks again after a moment.
async function take(queue, buffer) {
    const pieces = [];
    try {
        do {
            const {bytesRead} = await queue.read(buffer, 0, buffer.length, null);
            if (bytesRead === 0) return null; // the topic was deleted
            pieces.push(Buffer.from(buffer.subarray(0, bytesRead)));
        } while (pieces.at(-1).length === buffer.length);
    } catch (error) {
        if (error.code !== 'EAGAIN') throw error;
    }
    return Buffer.concat(pieces).toString();
}

// A descriptor holds one job, so each of the concurrent jobs has its own.
async function work(path) {
    await using queue = await fs.promises.open(path, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
    const buffer = Buffer.alloc(65536);
    for (let job; !isStopping && (job = await take(queue, buffer)) !== null;) {
        if (job === '') {
            await sleep(50);
            continue;
        }
        const answer = await run(job).then(() => 'ack\n', error => {
            console.error(`a job has failed: ${error}`);
            return 'nack 30s\n';
        });
        await queue.write(answer).catch(error => {
            // ERANGE: the job was given back, for example after a timeout, and will be delivered again.
            if (error.code !== 'ERANGE') throw error;
        });
    }
}

// The running jobs finish first. An exit in their middle would count as a failed delivery.
let isStopping = false;
process.on('SIGTERM', () => isStopping = true);
for (let i = 0; i < Number(process.argv[3] ?? 8); i++) work(process.argv[2]);
