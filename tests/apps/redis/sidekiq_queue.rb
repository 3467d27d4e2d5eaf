# Sidekiq's producer and worker. queue_trial.py describes the arguments and the output.
role, *addresses = ARGV
require role == "producer" ? "sidekiq" : "sidekiq/cli"

def report(event, number) = $stdout.syswrite("#{event} #{number} #{Time.now.to_f}\n")

class Job
  include Sidekiq::Worker

  def perform(number) = report("completed", number)
end

sentinels = addresses.map { |address| address.split(":") }.map { |host, port| { host:, port: } }
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
Sidekiq.redis = { url: "redis://mymaster", sentinels:, role: :master }

if role == "producer"
  (0..).each do |number|
    Job.set(queue: number.even? ? "live" : "backlog").perform_async(number)
    report("acknowledged", number)
  rescue Redis::BaseError => e
    warn e.message
  ensure
    sleep 0.05
  end
else
  path = File.expand_path(__FILE__)
  $LOADED_FEATURES << path # the worker must not run this file again
  Sidekiq::CLI.instance.parse(["--require", path, "--queue", role, "--concurrency", "2"])
  Sidekiq::CLI.instance.run
end
