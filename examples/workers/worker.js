// A worker that doubles numbers, and tries anything else again later. Usage: node worker.js mnt/.work/jobs
require('fs').promises.open(process.argv[2], 'r+').then(async queue => {
    let job = '';
    // readLines() would also end a job at a carriage return.
    for await (const piece of queue.createReadStream({encoding: 'utf8'})) {
        if (!(job += piece).endsWith('\n')) continue;
        const isNumber = /^\d+\n$/.test(job);
        if (isNumber) console.log(String(BigInt(job) * 2n));
        job = '';
        await queue.write(isNumber ? 'ack\n' : 'nack 30s\n');
    }
});
