# The application of sidekiq_test.py. REDIS_URL names the server.
require "sidekiq"

Sidekiq.configure_server { |config| config[:poll_interval_average] = 0.5 }

# A file lists the runs, so that the list does not depend on the store under test.
def report(text) = File.write("runs.txt", "#{text}\n", mode: "a")

class Echo
  include Sidekiq::Job

  def perform(text, due = 0) = report(Time.now.to_f < due ? "#{text} too early" : text)
end

class FailOnce
  include Sidekiq::Job
  sidekiq_retry_in { 1 }

  def perform
    attempt = Sidekiq.redis { |redis| redis.incr("attempts") }
    report("attempt #{attempt}")
    raise "the first attempt fails" if attempt == 1
  end
end

class FailAlways
  include Sidekiq::Job
  sidekiq_options retry: 0

  def perform
    report("dead")
    raise "every attempt fails"
  end
end
