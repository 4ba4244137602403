// A worker that doubles numbers, and tries anything else again later. Usage: java Worker.java mnt/.work/jobs
import java.io.*;

public class Worker {
    public static void main(String[] args) throws IOException, InterruptedException {
        // An answer fails if the job was given back, for example after a timeout. Java cannot tell that from other
        // errors, so open the queue again. The job will be delivered again in either case.
        while (!work(args[0])) Thread.sleep(1000);
    }

    // Returns true at the end of the queue, and false if an answer fails.
    static boolean work(String path) throws IOException {
        try (var queue = new RandomAccessFile(path, "rw")) {
            var jobs = new InputStreamReader(new FileInputStream(queue.getFD()), "UTF-8");
            var job = new StringBuilder();
            // readLine() would also end a job at a carriage return.
            for (int next; (next = jobs.read()) >= 0;) {
                if (next != '\n') { job.append((char) next); continue; }
                boolean isNumber = job.toString().matches("\\d{1,18}");
                if (isNumber) System.out.println(Long.parseLong(job.toString()) * 2);
                job.setLength(0);
                try {
                    queue.write((isNumber ? "ack\n" : "nack 30s\n").getBytes());
                } catch (IOException error) {
                    System.err.println("cannot answer: " + error.getMessage());
                    return false;
                }
            }
            return true;
        }
    }
}
