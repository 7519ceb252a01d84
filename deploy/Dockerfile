# SPDX-License-Identifier: Apache-2.0
#
# Shoal from source: the two programs, the libraries they need, and a shell and openssl for the script
# that makes key, tokens and certificates. 28 MB, of which OpenSSL and iconv take a third each. It is linked
# dynamically, so that the programs share one copy. deploy/compose.yaml shows how it is run.
# Its services need `sleep`, `nc` and `getent`, and `rm` is there to remove the files of a stopped node.
#
#   docker build -f deploy/Dockerfile -t shoal .

FROM debian:trixie-slim AS compiler
# BUILD_PGO=no builds sooner, and gives slower programs. With BUILD_TYPE=plain as well, the compiler
# does not optimise at all, which is meant for tests. docker-compose 1.29 passes an unset variable as
# an empty one, so the default of BUILD_TYPE stands below.
ARG BUILD_PGO=yes
COPY deploy/install-packages /src/deploy/
RUN /src/deploy/install-packages image

# Keeps only what the two programs are built from, so that Docker compiles them again only when that has
# changed. For the same reason, --version names the last commit that changed one of these files. If git
# lacks the history, it names the commit that is checked out.
FROM compiler AS source
COPY . /src
RUN cd /src && mv .git /git 2>/dev/null; \
    rm -r deploy/cart deploy/image deploy/portable-shoald deploy/shoal-on-host proto/client/python && \
    mkdir -p /git/refs /git/objects && export GIT_DIR=/git && \
    files=$(find * -type f) && \
    { git log -1 --format=%H -- $files || git rev-parse --verify HEAD || true; } >commit 2>/dev/null

FROM compiler AS build
ARG BUILD_PGO=yes
ARG BUILD_TYPE
COPY --from=source /src /src
# To mark edited files in --version, too: --build-arg SOURCE_COMMIT=$(proto/commit.sh)
ARG SOURCE_COMMIT
RUN SOURCE_COMMIT=${SOURCE_COMMIT:-$(cat /src/commit)} \
        /src/deploy/build /build --buildtype="${BUILD_TYPE:-release}" --auto-features=disabled && \
    install --strip /build/node/io/shoald /build/proto/client/shoal /usr/bin/

COPY deploy/image /scripts/usr/bin/
COPY deploy/shoal-on-host /scripts/host/shoal
COPY deploy/portable-shoald /scripts/

# Everything goes to /image under the name that the programs look for. The file PARTS lists the Debian
# packages that it comes from, with their versions and sources. Their copyright files refer to the texts
# in common-licenses. OpenSSL looks for the certificate authorities in
# /usr/lib/ssl, and programs in Go, such as an added rclone, in /etc/ssl/certs.
# ldd does not list the modules in gconv, which iconv loads when the tool converts a file to UTF-8.
RUN helpers="/usr/bin/openssl /usr/bin/getent /bin/dash /bin/nc /bin/rm /bin/sleep"; \
    programs="/usr/bin/shoald /usr/bin/shoal $helpers"; \
    libraries=$(ldd $programs | grep -o '/[^ ]*\.so[^ ]*' | sort -u) && \
    mkdir -p /image/etc /image/usr/share/doc/shoal && \
    cp --parents --dereference $programs $libraries /image && \
    cp --parents --recursive /usr/lib/*-linux-gnu/gconv /image && \
    chmod -R 755 /scripts && cp -R /scripts/. /image && \
    ln -s dash /image/bin/sh && \
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/usr/lib/ssl/cert.pem && \
    mkdir -p /image/etc/ssl/certs && \
    ln -s /usr/lib/ssl/cert.pem /image/etc/ssl/certs/ca-certificates.crt && \
    : >/image/usr/lib/ssl/openssl.cnf && \
    cp /src/deploy/LICENSE /image/usr/share/doc/shoal/ && \
    owners=$(dpkg-query -S $(realpath $helpers $libraries)) && \
    for package in $(echo "$owners" | cut -d : -f 1 | sort -u) ca-certificates; do \
        cp --parents "/usr/share/doc/$package/copyright" /image && \
        dpkg-query -W -f '${Package} ${Version} ${source:Package}=${source:Version}\n' "$package" \
            >>/image/usr/share/doc/shoal/PARTS || exit; \
    done && \
    cp --parents --recursive --no-dereference /usr/share/common-licenses /image && \
    echo 'shoal:x:7400:7400::/var/lib/shoal:/bin/sh' >/image/etc/passwd && \
    echo 'shoal:x:7400:' >/image/etc/group && \
    echo 'This tells shoald that the root file system ends with the container.' >/image/etc/shoal-image && \
    mkdir -p /owned/etc/shoal /owned/var/lib/shoal && \
    mkdir -m 1777 /image/tmp && \
    chroot /image /usr/bin/shoald --version && \
    chroot /image /usr/bin/shoal --version

FROM scratch
COPY --from=build /image /
# A volume that is mounted there takes over whose directory it is.
COPY --from=build --chown=7400:7400 /owned/etc/shoal /etc/shoal
COPY --from=build --chown=7400:7400 /owned/var/lib/shoal /var/lib/shoal
ENV PATH=/usr/bin:/bin SHOAL_DATA_DIR=/var/lib/shoal
USER 7400:7400
CMD ["shoald"]
