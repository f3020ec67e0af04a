# The chart's options that the manual's examples do not use.
replicas: 4
secret: keys
domain: shop.svc
image: {pullSecrets: [{name: registry}]}
storage: {size: 1Ti, className: fast}
resources: {limits: {memory: 4Gi}}
config: {state: {cache: 1GiB}, failover: {lease: 400ms}}
envFrom: [{secretRef: {name: s3}}]
witness: {enabled: true}
antiAffinity: {required: false}
nodeSelector: {disk: ssd}
tolerations: [{key: database, operator: Exists}]
priorityClassName: high
podLabels: {azure.workload.identity/use: true}
podAnnotations: {team: shop}
disruptionBudget: false
activeService: false
forwardService: true
archive: {url: "s3://backups/shop", encrypted: true}
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/repld"}}
reshardSecret: old-login
