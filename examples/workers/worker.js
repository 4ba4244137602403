// A worker that doubles numbers, and tries anything else again later. Usage: node worker.js mnt/.work/jobs
const fs = require('fs');
fs.promises.open(process.argv[2], 'r+').then(async queue => {
    let job = '';
    // readLines() would also end a job at a carriage return.
    for await (const piece of queue.createReadStream({encoding: 'utf8'})) {
        if (!(job += piece).endsWith('\n')) continue;
        const isNumber = /^\d+\n$/.test(job);
        // console.log() may return before the result is written.
        if (isNumber) fs.writeSync(1, `${BigInt(job) * 2n}\n`);
        job = '';
        await queue.write(isNumber ? 'ack\n' : 'nack 30s\n').catch(error => {
            // ERANGE: the job was given back, for example after a timeout, and will be delivered again.
            if (error.code !== 'ERANGE') throw error;
        });
    }
});
