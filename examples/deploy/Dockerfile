# One image for the service and the store; the manifests choose the program. Build it in a project
# that has the recipes' programs, "type": "module", and a lockfile with the packages that they import.
#
#   docker build -t registry.example/orders:1 -t registry.example/store:1 .
FROM node:22-slim
ENV NODE_ENV=production
WORKDIR /app
# rx-cluster is installed from its tarball, which must be in the project's folder.
COPY package.json package-lock.json rx-cluster-*.tgz ./
RUN npm ci --omit=dev
COPY *.js ./
# A numeric user id, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# Run node directly, because `npm start` does not pass SIGTERM on.
CMD ["node", "fastify.js"]
