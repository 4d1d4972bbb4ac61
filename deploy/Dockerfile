# A node, or any other dcache command. Build it from the root of the clone:
#
#     docker build -f deploy/Dockerfile -t dcache .

# Compiles TypeScript and the native packages; its tools are not in the final image.
FROM node:24-bookworm-slim AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends python3 make g++ \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --no-audit --no-fund
COPY . .
RUN npm run build && npm prune --omit=dev --no-audit --no-fund

FROM node:24-bookworm-slim
# As PID 1 it forwards signals, so that Ctrl-C and `docker stop` stop any command, even during startup.
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*
ENV NODE_ENV=production
WORKDIR /app
COPY --from=build /app/package.json /app/oclif.manifest.json ./
COPY --from=build /app/bin/dcache /app/bin/node-version.mjs /app/bin/package.json ./bin/
COPY --from=build /app/proto ./proto
COPY --from=build /app/docs ./docs
COPY --from=build /app/deploy ./deploy
COPY --from=build /app/CHANGELOG.md /app/CONTRIBUTING.md /app/LICENSE /app/bundle/THIRD-PARTY-NOTICES.txt ./
COPY --from=build /app/bundle ./bundle
COPY --from=build /app/dist ./dist
COPY --from=build /app/node_modules ./node_modules
# A named volume that is mounted here inherits this owner.
RUN ln -s /app/bin/dcache /usr/local/bin/dcache && install -d -o node -g node /data /secrets
USER node
# Loopback is unreachable from outside a container, so the node listens on all IPv4 and IPv6 addresses.
# It therefore starts only with DCACHE_CLUSTER_SECRET_FILE or certificates, and serves only those who authenticate.
# --advertise-host and --peers set how peers reach this node.
ENV DCACHE_LISTEN=[::]:7101 \
    DCACHE_CONTROL_LISTEN=[::]:7201 \
    DCACHE_HTTP_LISTEN=[::]:7401 \
    DCACHE_DATA_DIR=/data \
    DCACHE_LOG_FORMAT=json
# The Redis port (7501) and the Sentinel port (7701) stay on loopback unless DCACHE_REDIS_LISTEN and DCACHE_SENTINEL_LISTEN open them.
EXPOSE 7101 7201 7301 7401 7501 7701
VOLUME /data
# A node that is resyncing, excluded or waiting for peers returns 503 here, and must not be killed for it. Docker does not restart "unhealthy" containers.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 \
    CMD ["node", "-e", "const way = process.env.DCACHE_TLS_CERT ? 'https' : 'http'; require(way).get(way + '://127.0.0.1:7401/healthz', { rejectUnauthorized: false }, (answer) => process.exit(answer.statusCode === 200 ? 0 : 1)).on('error', () => process.exit(1))"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["tini", "--", "node", "/app/bin/dcache"]
CMD ["node", "start"]
