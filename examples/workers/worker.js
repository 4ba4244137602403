// A worker that doubles numbers, and tries anything else again later. Usage: node worker.js mnt/.work/jobs
require('fs').promises.open(process.argv[2], 'r+').then(async queue => {
    for await (const job of queue.readLines()) {
        let answer = 'ack\n';
        try {
            console.log(String(BigInt(job) * 2n));
        } catch {
            answer = 'nack 30s\n';
        }
        await queue.write(answer);
    }
});
