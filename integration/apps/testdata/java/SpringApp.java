import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cache.Cache;
import org.springframework.cache.CacheManager;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.context.event.EventListener;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.Session;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisIndexedHttpSession;
import org.springframework.session.events.SessionDeletedEvent;
import org.springframework.session.events.SessionExpiredEvent;

/** Uses Spring's cache, indexed sessions with their events, and a lock. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
@EnableCaching
@EnableRedisIndexedHttpSession
public class SpringApp {
    private static final Set<String> EXPIRED = ConcurrentHashMap.newKeySet();

    @EventListener
    void expired(SessionExpiredEvent event) {
        EXPIRED.add(event.getSessionId());
    }

    @EventListener
    void deleted(SessionDeletedEvent event) {
        Harness.require(false, "a session that nobody ended was reported as deleted");
    }

    public static void main(String[] args) throws Exception {
        var context = new SpringApplicationBuilder(SpringApp.class).web(WebApplicationType.NONE)
                .properties("spring.cache.type=redis") // Redisson is on the class path too, and offers a cache of its own
                .run("--spring.config.location=file:" + System.getenv("APP_SETTINGS") + "[.properties]");
        Cache cache = context.getBean(CacheManager.class).getCache("results");
        FindByIndexNameSessionRepository<? extends Session> sessions = context.getBean(RedisIndexedSessionRepository.class);
        var connections = context.getBean(RedisConnectionFactory.class);
        var hour = Duration.ofHours(1);
        new RedisLockRegistry(connections, "locks", hour).obtain("held").lock();
        var rival = new RedisLockRegistry(connections, "locks", hour);
        boolean onEndpoint = context.getEnvironment().containsProperty("spring.data.redis.host");

        Harness.run(job -> {
            cache.putIfAbsent(job, "result " + job); // put does not wait for the reply
            logIn(sessions, "user" + job, hour);
            Harness.require(!rival.obtain("held").tryLock(), "a lock has two holders");
            var own = rival.obtain("job" + job);
            Harness.require(own.tryLock(), "a free lock was refused");
            own.unlock();
        }, () -> {
            // On a client port, the subscriber hears only one node. The first sessions can expire before it has reconnected.
            while (onEndpoint && EXPIRED.size() < 10) {
                Harness.retry(() -> logIn(sessions, "guest", Duration.ofSeconds(1)));
                Thread.sleep(200);
            }
        }, job -> {
            Harness.require(("result " + job).equals(cache.get(job, String.class)), "the cache lacks job " + job);
            Map<String, ? extends Session> found = sessions.findByPrincipalName("user" + job);
            Harness.require(found.size() == 1, "user " + job + " has " + found.size() + " sessions");
        });
    }

    /** Creates a session and changes its id, as a login does. That renames keys across slots. */
    private static <S extends Session> String logIn(FindByIndexNameSessionRepository<S> sessions, String user, Duration idle) {
        S session = sessions.createSession();
        session.setMaxInactiveInterval(idle);
        sessions.save(session);
        session.changeSessionId();
        session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, user);
        sessions.save(session);
        return session.getId();
    }
}
