# Sidekiq under a load of redis_loads_test.py: ruby loads.rb sidekiq PORT...
require "digest"
require "sidekiq"
require "sidekiq/api"

COUNT, BULK, READ, FILLER = JSON.parse(File.read("load.json"))
DONE, SIGNALS = IO.pipe
producer_url, worker_url = ARGV.drop(1).map { |port| "redis://127.0.0.1:#{port}" }

def payload(name) = "#{name}:#{FILLER}"
def report(event, value) = $stdout.write("= #{event} #{value}\n")

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(text, due = 0)
    attempt = 1
    if text.start_with?("retried:")
      attempt = Sidekiq.redis { |redis| redis.incr("attempts") }
      raise "the first attempt fails" if attempt == 1
    end
    report(Time.now.to_f < due ? "early" : "attempt#{attempt}", Digest::MD5.hexdigest(text))
    Sidekiq::Queue.new.clear if text.to_i == READ - 1
    SIGNALS.puts
  end
end

$stdout.sync = true
Sidekiq.redis = { url: producer_url }
COUNT.times.each_slice(BULK) do |batch|
  Sidekiq::Client.push_bulk("class" => Job, "args" => batch.map { |n| [payload(n)] })
end
report("stored", Sidekiq::Queue.new.size)

worker = fork do
  require "sidekiq/cli"
  $LOADED_FEATURES << File.expand_path(__FILE__) # the worker must not run this file again
  Sidekiq.options[:poll_interval_average] = 0.5
  Sidekiq::CLI.instance.parse(["--require", File.expand_path(__FILE__), "--concurrency", "1"])
  Sidekiq.redis = { url: worker_url }
  Sidekiq::CLI.instance.run
end
SIGNALS.close

begin
  READ.times { DONE.readline }
  Job.perform_async(payload("retried"))
  Job.perform_at(due = Time.now.to_f + 1, payload("delayed"), due)
  2.times { DONE.readline }
  report("left", [Sidekiq::Queue, Sidekiq::RetrySet, Sidekiq::ScheduledSet].sum { _1.new.size })
ensure
  Process.kill("KILL", worker)
end
