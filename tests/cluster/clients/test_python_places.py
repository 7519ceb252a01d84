# SPDX-License-Identifier: Apache-2.0
"""The Python client in the places from which programs call it: threads, gevent, forks, signal
handlers, destructors, the end of the interpreter, and one event loop after another."""
import pytest

from harness.python_client import GEVENT, says


@pytest.mark.nightly
def test_threads_share_a_bounded_pool_and_it_starts_none(cluster):
    node, = cluster.start('a', loops=1)
    says(node, 'True True\n', """
        from concurrent.futures import ThreadPoolExecutor
        before = descriptors()
        work('k')
        alone = threading.active_count() == 1
        with ThreadPoolExecutor(400) as pool:
            list(pool.map(work, map(str, range(1500))))
        assert descriptors() <= before + 270  # localhost may have two addresses
        work('k', pickle.loads(pickle.dumps(db)))
        db.close()
        print(alone, descriptors() == before)
    """)


@pytest.mark.nightly
def test_greenlets_work_side_by_side_and_after_a_fork(cluster):
    node, = cluster.start('a', loops=1)
    says(node, 'done\n', """
        import resource
        resource.setrlimit(resource.RLIMIT_NOFILE, (512, 512))
        work('second', shoal.Client(sys.argv[1]))
        gevent.joinall([gevent.spawn(work, str(i)) for i in range(1500)], raise_error=True)
        for _ in range(300):
            with gevent.Timeout(0.0001, False):
                db.get('b', 'k')
        child = os.fork()
        for i in range(100):
            work(f'{child}.{i}')
        if child:
            assert os.waitpid(child, 0)[1] == 0
            print('done')
    """, first=GEVENT)


def test_signal_handlers_may_call_it_and_may_raise(cluster):
    node, = cluster.start('a', loops=1)
    says(node, 'done\n', """
        class Interrupt(BaseException):
            pass

        def handler(*_):
            global armed, handled
            if armed:
                armed, handled = False, handled + 1
                work('handler')
                if handled % 2:
                    raise Interrupt

        def get_while_armed():  # In Python 3.14, a `try` around a loop can miss an interrupt at its end.
            while armed:
                assert db.get('b', 'never written').values == []

        signal.signal(signal.SIGALRM, handler)
        sys.unraisablehook = lambda _: None  # an interrupt may hit a destructor
        import warnings; warnings.simplefilter('ignore')  # or a socket that nothing owns yet
        armed, handled = False, 0
        while handled < 400:
            try:
                armed = True
                signal.setitimer(signal.ITIMER_REAL, 0.00001 * (1 + handled % 50))
                get_while_armed()
            except Interrupt:
                pass
        work('k')
        print('done')
    """)


def test_it_works_while_the_program_ends(cluster):
    node, = cluster.start('a', loops=1)
    for ending in ('threading.Thread(target=lambda: (threading.main_thread().join(), last())).start()',
                   'atexit.register(last)', 'lease = Lease()', 'work("k"); lease = Lease()',
                   'work("k"); lease = Lease(); lease.cycle = lease; del db, lease; gc.collect()'):
        says(node, 'stored\n', """
            def last(db=db):
                db.put('b', 'last', 'v', overwrite=True)
                print('stored')
                db.close()

            class Lease:
                def __del__(self):
                    last()
        """.rstrip(' ') + ' ' * 12 + ending)


def test_a_destructor_may_use_a_client_that_is_collected_with_it(cluster):
    node, = cluster.start('a', loops=1)
    says(node, 'stored\n', """
        class Lease:
            def __del__(self):
                work('k', self.db)
                self.db.close()
                print('stored')

        gc.disable()  # An earlier collection could put a socket before its owner, and the socket would warn.
        own = shoal.Client(sys.argv[1])
        work('k', own)
        lease = Lease()
        lease.db, lease.cycle = own, lease
        del own, lease
        gc.collect()
    """)


def test_event_loops_may_take_turns(cluster):
    node, = cluster.start('a', loops=1)
    says(node, 'done\n', """
        class Plain(asyncio.SelectorEventLoop):
            def add_reader(*_):
                raise NotImplementedError  # as on Windows

        db, before = shoal.AsyncClient(sys.argv[1]), descriptors()
        for number in range(1, 21):
            with asyncio.Runner(loop_factory=Plain if number % 5 == 0 else None) as runner:
                assert runner.run(db.put('b', 'k', 'v')).siblings == number
        assert descriptors() <= before + 4
        if not (child := os.fork()):
            os._exit(len(asyncio.run(db.get('b', 'k')).values))
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 20
        asyncio.run(db.close())
        assert descriptors() == before
        print('done')
    """)


def test_it_needs_no_poll(cluster):
    node, = cluster.start('a', loops=1)
    says(node, '', """
        del select.poll
        db.put('b', 'large', bytes(1 << 20))
        assert db.get('b', 'large').values == [bytes(1 << 20)]
    """)


def test_requests_in_the_queue_end_with_their_own_timeout(cluster):
    node, = cluster.start('a', loops=1)
    node.pause()
    says(node, 'timeout False\n' * 2, """
        def late_one(error):
            print(error.code, error.may_apply)

        async def main():
            async with shoal.AsyncClient(sys.argv[1]) as db:
                ahead = asyncio.gather(*(db.get('b', 'k') for _ in range(600)), return_exceptions=True)
                late_one(*await asyncio.gather(db.put('b', 'k', 'v', timeout_ms=100), return_exceptions=True))
            assert {error.code for error in await ahead} == {'closed'}

        def wait():
            try:
                db.get('b', 'k')
            except shoal.ShoalError as error:
                codes.add(error.code)

        asyncio.run(main())
        shoal._pool._WORKERS_MAX, codes = 2, set()
        threads = [threading.Thread(target=wait) for _ in range(5)]
        # The pool has no lock, so threads that start together could make a third worker.
        for count, thread in enumerate(threads, 1):
            thread.start()
            while len(db._pool._workers) + len(db._pool._queue) < count:
                time.sleep(0.01)
        assert len(db._pool._queue) == 3
        try:
            db.put('b', 'k', 'v', timeout_ms=100)
        except shoal.ShoalError as error:
            late_one(error)
        db.close()
        for thread in threads:
            thread.join()
        assert codes == {'closed'}
    """)
