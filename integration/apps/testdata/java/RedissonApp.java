import java.io.File;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RMapCache;
import org.redisson.api.RQueue;
import org.redisson.api.RScript;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Uses Redisson's locks, read-write locks, a map with expiry, queues and the rate limiter. No request may run twice. */
public final class RedissonApp {
    private static final int PERMITS = 20;
    /** Each shard has some of these, so that a crash meets a request for each kind. */
    private static final List<String> TAGS = List.of("a", "b", "c");

    private final RedissonClient redisson;
    private final AtomicInteger permitted = new AtomicInteger();
    private final AtomicInteger turns = new AtomicInteger();

    private RedissonApp(RedissonClient redisson) {
        this.redisson = redisson;
    }

    public static void main(String[] args) throws Exception {
        var app = new RedissonApp(Redisson.create(Config.fromYAML(new File(System.getenv("APP_SETTINGS")))));
        app.redisson.getRateLimiter("limiter").trySetRate(RateType.OVERALL, PERMITS, Duration.ofHours(1));
        app.expiring().put(0, "soon gone", 1, TimeUnit.SECONDS);
        var readLocks = IntStream.range(0, 8).mapToObj(i -> app.redisson.getReadWriteLock("report:" + i).readLock()).toList();
        readLocks.forEach(RLock::lock);
        long lockedAt = System.currentTimeMillis();
        for (var tag : TAGS) {
            app.contend(app.redisson.getLock("lock{" + tag + "}"));
            var next = new AtomicInteger();
            Harness.repeat(() -> app.tick(tag, next.incrementAndGet()));
        }
        Harness.repeat(() -> IntStream.range(0, readLocks.size()).forEach(app::requireNoWriter));
        Harness.run(app::submit, () -> app.finish(readLocks, lockedAt), app::verify);
    }

    private RMapCache<Integer, String> expiring() {
        return redisson.getMapCache("results");
    }

    private RQueue<Integer> queue(String name, String tag) {
        return redisson.getQueue(name + "{" + tag + "}");
    }

    /** Appends with a script, because Redisson never repeats a plain RPUSH. */
    private void tick(String tag, int number) {
        String key = queue("ticks" + tag, tag).getName();
        redisson.getScript().eval(key, RScript.Mode.READ_WRITE, "redis.call('rpush', KEYS[1], ARGV[1]) return 1",
                RScript.ReturnType.BOOLEAN, List.of(key), number);
    }

    private void requireNoWriter(int report) {
        Harness.require(!redisson.getReadWriteLock("report:" + report).writeLock().tryLock(), "a writer has a lock that a reader holds");
    }

    /** Lets two threads take turns on a lock. */
    private void contend(RLock lock) {
        var holders = new AtomicInteger();
        for (int i = 0; i < 2; i++) {
            Harness.repeat(() -> {
                try {
                    if (lock.tryLock(1, TimeUnit.SECONDS)) {
                        Harness.require(holders.incrementAndGet() == 1, "a lock has two holders");
                        Thread.sleep(300);
                        holders.decrementAndGet();
                        turns.incrementAndGet();
                    }
                } finally {
                    Harness.retry(release(lock)); // a call that has failed may have taken the lock
                }
            });
        }
    }

    private static Callable<Void> release(RLock lock) {
        return () -> {
            while (lock.isHeldByCurrentThread()) {
                lock.unlock();
            }
            return null;
        };
    }

    private void submit(int job) {
        expiring().put(job, "result " + job, 1, TimeUnit.HOURS);
        queue("jobs", "a").add(job);
        if (redisson.getRateLimiter("limiter").tryAcquire()) {
            Harness.require(permitted.incrementAndGet() <= PERMITS, "the limiter gave too many permits");
        }
    }

    private void finish(List<RLock> readLocks, long lockedAt) throws InterruptedException {
        for (var tag : TAGS) {
            for (var name : List.of("ticks" + tag, "jobs")) {
                var items = Harness.retry(() -> queue(name, tag).readAll());
                Harness.require(new HashSet<>(items).size() == items.size(), "a request ran twice: " + items);
            }
        }
        long lease = redisson.getConfig().getLockWatchdogTimeout();
        for (var lock : readLocks) {
            while (Harness.retry(lock::remainTimeToLive) + System.currentTimeMillis() - lockedAt < lease + lease / 4) {
                Harness.require(Harness.retry(lock::isHeldByCurrentThread), "a read lock was not renewed");
                Thread.sleep(500);
            }
        }
        Harness.require(turns.get() > 0 && permitted.get() > 0, "no lock or no permit was granted");
        Harness.require(Harness.retry(() -> expiring().get(0)) == null, "an entry did not expire");
    }

    private void verify(int job) {
        Harness.require(("result " + job).equals(expiring().get(job)), "the map lacks job " + job);
        var jobs = queue("jobs", "a");
        Integer taken = jobs.poll();
        while (taken != null && taken < job) { // a job that failed may be in the queue
            taken = jobs.poll();
        }
        Harness.require(taken != null && taken == job, "the queue lacks job " + job);
    }
}
