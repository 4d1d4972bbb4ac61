# Sidekiq as a job program; job-program.ts says how it is called.
require 'sidekiq'
require 'sidekiq/api'

ROLE, PORT, FILE, JOBS, PER_SECOND = ARGV
exit if ROLE == 'check'
require 'sidekiq/cli' if ROLE == 'work'

# After its timeout the client resends, which would repeat a job on a slow machine.
REDIS = { url: "redis://127.0.0.1:#{PORT}/0", network_timeout: 60 }.freeze
Sidekiq.configure_client { |config| config.redis = REDIS.dup }
Sidekiq.configure_server { |config| config.redis = REDIS.dup }
Redis.silence_deprecations = true if defined?(Redis) && Redis.respond_to?(:silence_deprecations=)
$stdout.sync = true

def note(number) = File.write(FILE, "#{number}\n", mode: 'a')

class Job
  include Sidekiq::Worker
  def perform(number) = note(number)
end

case ROLE
when 'add'
  start = Time.now
  JOBS.to_i.times do |number|
    sleep([0, start + number / PER_SECOND.to_f - Time.now].max)
    break if File.exist?("#{FILE}.stop")

    Job.perform_async(number)
    note(number)
  rescue StandardError => e
    warn "#{Time.now} not added: #{e.message}"
  end
when 'work'
  # Sidekiq requires the file with the jobs, which is this one.
  $LOADED_FEATURES << File.expand_path(__FILE__)
  Sidekiq::CLI.instance.parse(['--require', File.expand_path(__FILE__), '--concurrency', '3'])
  Sidekiq.logger.level = Logger::WARN
  Sidekiq::CLI.instance.run
when 'left'
  Sidekiq::Queue.new.each { |job| note(job.args.first) }
end
