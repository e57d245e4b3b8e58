import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayDeque;
import java.util.concurrent.Callable;

/** The protocol between the Java applications and programs_test.go. */
final class Harness {
    private static final Path DIR = Path.of(System.getenv("APP_DIR"));

    interface Step {
        void run() throws Exception;
    }

    interface Job {
        void run(int number) throws Exception;
    }

    private Harness() {}

    private static void record(String name, int job) {
        try {
            Files.writeString(DIR.resolve(name), job + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Ends the process, and so fails the test, unless the condition holds. */
    static void require(boolean condition, String violation) {
        if (!condition) {
            System.out.println("VIOLATION: " + violation);
            Runtime.getRuntime().halt(1);
        }
    }

    /** Repeats a call until it does not throw. */
    static <T> T retry(Callable<T> call) throws InterruptedException {
        while (true) {
            try {
                return call.call();
            } catch (Exception e) {
                System.out.println("retrying after " + e);
                Thread.sleep(200);
            }
        }
    }

    /** Runs a step again and again on a thread of its own. */
    static void repeat(Step step) {
        new Thread(() -> {
            while (true) {
                try {
                    Thread.sleep(200);
                    step.run();
                } catch (Exception e) {
                    System.out.println("a step failed: " + e);
                }
            }
        }).start();
    }

    /** Submits jobs until the test pauses. It then runs the final checks, and verifies each accepted job. */
    static void run(Job submit, Step finish, Job verify) throws Exception {
        var accepted = new ArrayDeque<Integer>();
        for (int job = 1; !Files.exists(DIR.resolve("pause")); job++) {
            Thread.sleep(100);
            try {
                submit.run(job);
                accepted.add(job);
                record("accepted", job);
            } catch (Exception e) {
                System.out.println("job " + job + " failed: " + e);
                record("failed", job);
            }
        }
        record("paused", 0);
        finish.run();
        for (int job : accepted) {
            retry(() -> {
                verify.run(job);
                return null;
            });
            record("done", job);
        }
        Thread.currentThread().join();
    }
}
