require "sidekiq"

def record(name, job)
  File.write(File.join(ENV.fetch("APP_DIR"), name), "#{job}\n", mode: "a")
end

class Work
  include Sidekiq::Worker

  def perform(job)
    record("done", job)
  end
end

unless Sidekiq.server?
  (1..).each do |job|
    sleep 0.02
    next record("paused", job) if File.exist?(File.join(ENV.fetch("APP_DIR"), "pause"))

    Work.perform_async(job)
    record("accepted", job)
  rescue Redis::BaseError => e
    warn "job #{job} failed: #{e.inspect}"
    record("failed", job)
  end
end
