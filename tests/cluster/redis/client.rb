# SPDX-License-Identifier: Apache-2.0
# Ruby's client. test_redis_clients.py has the rules.
require 'redis'

db = Redis.new
key = "#{ENV['NAME']}:n"
rounds = 0
until db.exists?('stop')
  rounds += 1
  raise 'set' unless db.set(key, rounds, ex: 100) == 'OK' && !db.setnx(key, 0)
  raise 'watch' unless db.watch(key) { db.multi { |multi| multi.incrby(key, 2) } } == [rounds + 2]
  raise 'pipeline' unless db.pipelined { |pipe| pipe.decr(key) && pipe.getdel(key) } == [rounds + 1, (rounds + 1).to_s]
  raise 'incr' unless db.incr(ENV['NAME']) == rounds
end
