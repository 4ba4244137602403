// A worker that doubles numbers, and tries anything else again later. Usage: java Worker.java mnt/.work/jobs
import java.io.*;

public class Worker {
    public static void main(String[] args) throws IOException {
        var queue = new RandomAccessFile(args[0], "rw");
        var jobs = new InputStreamReader(new FileInputStream(queue.getFD()), "UTF-8");
        var job = new StringBuilder();
        // readLine() would also end a job at a carriage return.
        for (int next; (next = jobs.read()) >= 0;) {
            if (next != '\n') { job.append((char) next); continue; }
            boolean isNumber = job.toString().matches("\\d{1,18}");
            if (isNumber) System.out.println(Long.parseLong(job.toString()) * 2);
            job.setLength(0);
            queue.write((isNumber ? "ack\n" : "nack 30s\n").getBytes());
        }
    }
}
