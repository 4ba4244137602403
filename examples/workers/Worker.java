// A worker that doubles numbers, and tries anything else again later. Usage: java Worker.java mnt/.work/jobs
import java.io.*;
import java.nio.ByteBuffer;
import java.nio.channels.*;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;

public class Worker {
    static final Object running = new Object(); // held from the start of a job to its answer
    static volatile boolean isStopping;

    static void run(String job) {
        System.out.println(Math.multiplyExact(Long.parseLong(job), 2));
    }

    public static void main(String[] args) throws IOException {
        var main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(main)));
        try {
            // An answer fails if the job was given back, for example after a timeout. Java cannot tell that from other
            // errors, so open the queue again. The job will be delivered again in either case.
            while (!work(Path.of(args[0]))) Thread.sleep(1000);
        } catch (InterruptedException | ClosedByInterruptException stopped) {
            // stop() has ended the wait.
        }
    }

    // On SIGTERM the running job finishes first. An exit in its middle would count as a failed delivery.
    static void stop(Thread main) {
        isStopping = true;
        try {
            main.join(500); // a job may be on its way
            synchronized (running) { main.interrupt(); }
            main.join(500);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }

    // Returns true at the end of the queue or after SIGTERM, and false if an answer fails.
    static boolean work(Path path) throws IOException {
        try (var queue = FileChannel.open(path, StandardOpenOption.READ, StandardOpenOption.WRITE)) {
            var piece = ByteBuffer.allocate(65536);
            var job = new ByteArrayOutputStream();
            while ((!isStopping || job.size() > 0) && queue.read(piece.clear()) > 0) {
                boolean isWhole = piece.get(piece.position() - 1) == '\n';
                job.write(piece.array(), 0, piece.position() - (isWhole ? 1 : 0));
                if (!isWhole) continue;
                synchronized (running) {
                    if (!answer(queue, job.toString(StandardCharsets.UTF_8))) return false;
                }
                job.reset();
            }
            return true;
        }
    }

    static boolean answer(FileChannel queue, String job) {
        String answer = "ack\n";
        try {
            run(job);
        } catch (Exception error) {
            System.err.println("a job has failed: " + error);
            answer = "nack 30s\n";
        }
        try {
            queue.write(StandardCharsets.UTF_8.encode(answer));
            return true;
        } catch (IOException error) {
            System.err.println("cannot answer: " + error);
            return false;
        }
    }
}
