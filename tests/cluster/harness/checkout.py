# SPDX-License-Identifier: Apache-2.0
"""A stand-in for a user's checkout, in which `deploy/cluster` runs the build that is being tested."""
import os
import pathlib
import shutil

from harness.cluster import environment

ROOT = pathlib.Path(__file__).resolve().parents[3]


def make_checkout(directory):
    """Copies deploy/cluster into the directory, with build steps that do nothing.
    Returns the environment in which to run it."""
    deploy = directory / 'deploy'
    shutil.copytree(ROOT / 'deploy/local', deploy / 'local')
    shutil.copy(ROOT / 'deploy/cluster', deploy)
    (directory / 'build').mkdir()
    (directory / 'build/release').symlink_to(os.path.abspath(os.environ['BUILD']))
    for name in 'build', 'install-packages', 'ninja':
        (deploy / name).symlink_to(shutil.which('true'))
    clean = {name: value for name, value in environment().items() if not name.startswith('CLUSTER_')}
    return {**clean, 'PATH': f'{deploy}:{os.environ["PATH"]}'}
