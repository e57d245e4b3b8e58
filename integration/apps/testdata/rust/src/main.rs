//! Stores each job with redis-rs in several slots, and reads the accepted jobs back. programs_test.go describes the protocol.

use std::env;
use std::error::Error;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use redis::aio::ConnectionManagerConfig;
use redis::cluster::ClusterClient;
use redis::{AsyncCommands, Client, RedisResult, Script};
use tokio::time::sleep;

/// Exceeds a failover with the default node timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The title, the owner, the step and the result of a job.
type Stored = [Option<String>; 4];

fn record(dir: &Path, name: &str, job: u32) -> io::Result<()> {
    let mut file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.join(name))?;
    file.write_all(format!("{job}\n").as_bytes())
}

/// The port that the program connects to.
#[derive(Clone, Copy)]
enum Port {
    Cluster,
    Endpoint,
}

/// Writes two strings, and then runs a transaction and a script.
async fn submit(connection: &mut impl AsyncCommands, port: Port, job: u32) -> RedisResult<()> {
    let strings = [
        (format!("title:{job}"), format!("job {job}")),
        (format!("owner:{job}"), "ada".into()),
    ];
    match port {
        Port::Endpoint => connection.mset(&strings).await?,
        // The cluster client splits MSET by slot, skips the nodes to which it has no connection, and reports success.
        Port::Cluster => {
            for (key, value) in strings {
                let () = connection.set(key, value).await?;
            }
        }
    }
    let state = format!("state:{job}");
    redis::pipe()
        .atomic()
        .hset(&state, "step", "new")
        .expire(&state, 3600)
        .exec_async(connection)
        .await?;
    let script = Script::new("return redis.call('SET', KEYS[1], ARGV[1])");
    script
        .key(format!("result:{job}"))
        .arg(job)
        .invoke_async(connection)
        .await
}

async fn read(connection: &mut impl AsyncCommands, job: u32) -> RedisResult<Stored> {
    let (title, owner, result) = connection
        .mget(&[
            format!("title:{job}"),
            format!("owner:{job}"),
            format!("result:{job}"),
        ])
        .await?;
    let step = connection.hget(format!("state:{job}"), "step").await?;
    Ok([title, owner, step, result])
}

async fn run(mut connection: impl AsyncCommands, port: Port, dir: &Path) -> io::Result<()> {
    let mut accepted = Vec::new();
    for job in (1..).take_while(|_| !dir.join("pause").exists()) {
        sleep(Duration::from_millis(20)).await;
        match submit(&mut connection, port, job).await {
            Ok(()) => {
                accepted.push(job);
                record(dir, "accepted", job)?;
            }
            Err(error) => {
                println!("job {job} failed: {error}");
                record(dir, "failed", job)?;
            }
        }
    }
    record(dir, "paused", 0)?;
    for job in accepted {
        let stored = loop {
            match read(&mut connection, job).await {
                Ok(stored) => break stored,
                Err(error) => println!("job {job} could not be read: {error}"),
            }
            sleep(Duration::from_millis(200)).await;
        };
        assert_eq!(
            stored,
            [
                format!("job {job}"),
                "ada".into(),
                "new".into(),
                job.to_string()
            ]
            .map(Some),
            "job {job}"
        );
        record(dir, "done", job)?;
    }
    std::future::pending().await
}

async fn connect_and_run() -> Result<(), Box<dyn Error>> {
    let dir = env::var("APP_DIR")?;
    let settings = fs::read_to_string(env::var("APP_SETTINGS")?)?;
    let (port, address) = settings
        .split_once(' ')
        .ok_or("the settings have no address")?;
    let url = format!("redis://{address}");
    if port == "cluster" {
        let client = ClusterClient::builder([url])
            .response_timeout(RESPONSE_TIMEOUT)
            .build()?;
        run(
            client.get_async_connection().await?,
            Port::Cluster,
            Path::new(&dir),
        )
        .await?;
    } else {
        let config = ConnectionManagerConfig::new().set_response_timeout(Some(RESPONSE_TIMEOUT));
        run(
            Client::open(url)?
                .get_connection_manager_with_config(config)
                .await?,
            Port::Endpoint,
            Path::new(&dir),
        )
        .await?;
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(connect_and_run())
}
