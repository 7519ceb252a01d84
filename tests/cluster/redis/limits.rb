# SPDX-License-Identifier: Apache-2.0
# Rack::Attack on the cache store of Rails. test_redis_libraries.py has the rules.
require 'active_support/all'
require 'rack'
require 'rack/attack'
require 'redis'

db = Redis.new
name = ENV['NAME']
library = 'limiter:Rack::Attack'
cache = ActiveSupport::Cache::RedisCacheStore.new(
  url: ENV['REDIS_URL'], read_timeout: 60, error_handler: ->(exception:, **) { raise exception })
Rack::Attack.cache.store = cache
# Its periods begin at multiples of their length, so no run sees the end of this one.
Rack::Attack.throttle('user', limit: 4, period: 3 * 10**9) { |request| request.params['user'] }
browser = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, []] }))
until db.exists?('stop')
  window = (db.incr("tickets:#{library}") - 1) / 10
  # A user's first request is a read and a write, which race with any server. So the clients take turns.
  File.open(ARGV[0], 'w') do |file|
    file.flock(File::LOCK_EX)
    db.incr(library) if browser.get("/?user=#{window}").ok?
  end
  raise 'cache' unless cache.write(name + ':a', window, expires_in: 100) && cache.read(name + ':a') == window
  db.incr(name)
end
