// A worker that doubles numbers, and tries anything else again later. Usage: java Worker.java mnt/.work/jobs
import java.io.*;

public class Worker {
    public static void main(String[] args) throws IOException {
        var queue = new RandomAccessFile(args[0], "rw");
        var jobs = new BufferedReader(new InputStreamReader(new FileInputStream(queue.getFD()), "UTF-8"));
        for (String job; (job = jobs.readLine()) != null;) {
            try {
                System.out.println(Long.parseLong(job) * 2);
                queue.write("ack\n".getBytes());
            } catch (NumberFormatException e) {
                queue.write("nack 30s\n".getBytes());
            }
        }
    }
}
