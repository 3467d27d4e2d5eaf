# Runs one step of sidekiq_test.py and prints JSON: ruby sidekiq7_client.rb enqueue|state|stop
require "sidekiq/api"
require "sidekiq/metrics/query"
require_relative "sidekiq7_jobs"

def enqueue
  5.times { |number| Echo.perform_async("single #{number}") }
  Echo.set(queue: "bulk").perform_bulk(Array.new(10) { |number| ["bulk #{number}"] })
  due = Time.now.to_f + 2
  Echo.perform_at(due, "scheduled", due)
  Echo.perform_in(3600, "next hour")
  FailOnce.perform_async
  FailAlways.perform_async
  state
end

def metrics(job)
  result = Sidekiq::Metrics::Query.new.for_job(job.name, minutes: 10).job_results[job.name]
  { processed: result.totals["p"], failed: result.totals["f"],
    histogram: result.hist.values.flatten.sum }
end

# Returns the figures that Sidekiq's web interface shows.
def state
  stats = Sidekiq::Stats.new
  { processed: stats.processed, failed: stats.failed, queues: stats.queues,
    scheduled: Sidekiq::ScheduledSet.new.map { |job| job.args.first }.sort,
    retries: Sidekiq::RetrySet.new.map(&:klass),
    dead: Sidekiq::DeadSet.new.map { |job| [job.klass, job["error_message"]] },
    processes: Sidekiq::ProcessSet.new.map { |x| [x["tag"], x["concurrency"], x["queues"]] },
    metrics: [Echo, FailOnce, FailAlways].to_h { |job| [job.name, metrics(job)] } }
end

def stop = Sidekiq::ProcessSet.new.each(&:stop!).size

Sidekiq.default_configuration.logger.level = Logger::WARN
puts JSON.generate(send(ARGV.fetch(0)))
