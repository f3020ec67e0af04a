# Sidekiq, unmodified and with early retries. As a program this file adds the jobs that it reads
# from standard input; sidekiq works on them. The last argument is the path of a socket, or HOST:PORT.
# The credentials, if there are any, are in the environment. REDIS_CA turns on TLS.
require "openssl"
require "sidekiq"
$stdout.sync = true

redis = {url: "unix://" + ARGV.last, username: ENV["REDIS_USERNAME"], password: ENV["REDIS_PASSWORD"]}.compact
tcp = !ARGV.last.start_with?("/")
redis[:url] = "redis://" + ARGV.last if tcp
if tcp && ENV["REDIS_CA"]
  redis[:url] = "rediss://" + ARGV.last
  redis[:ssl_params] = {
    ca_file: ENV["REDIS_CA"],
    cert: OpenSSL::X509::Certificate.new(File.read(ENV["REDIS_CERT"])),
    key: OpenSSL::PKey.read(File.read(ENV["REDIS_KEY"]))
  }
end
Sidekiq.redis = redis

class Job
  include Sidekiq::Worker

  attr_accessor :retried
  sidekiq_retry_in { 1 }

  def perform(n, payload)
    raise "the first attempt fails" unless payload.empty? || retried
    $stdout.write("done #{n} #{payload.size}\n")
  end
end

class MarkRetries
  def call(worker, job, _queue)
    worker.retried = job.key?("retry_count")
    yield
  end
end

Sidekiq.server_middleware { |chain| chain.add MarkRetries }
Sidekiq.options[:poll_interval_average] = 1
# The default handler would print the whole job.
Sidekiq.error_handlers.replace([->(error, _context) { warn error.message }])

if $PROGRAM_NAME == __FILE__
  while (line = $stdin.gets)
    n, size = line.split.map(&:to_i)
    begin
      Job.perform_async(n, "x" * size)
      puts "added #{n}"
    rescue => e
      puts "failed #{n} #{e.message.tr("\n", " ")}"
    end
  end
end
