# shellcheck shell=bash
# Reaches AWS with the instance's role: see ../machine/prepare.sh.

PATH=$PATH:/snap/bin
command -v aws >/dev/null || snap install aws-cli --classic

metadata() {
  local token
  token=$(curl -fsS -m 10 -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' http://169.254.169.254/latest/api/token)
  curl -fsS -m 10 -H "X-aws-ec2-metadata-token: $token" "http://169.254.169.254/latest/meta-data/$1"
}

AWS_REGION=$(metadata placement/region)
export AWS_REGION

fetch_binary() { aws s3 cp --only-show-errors "$(setting binary_url)" "$1"; }

fetch_secret() { aws secretsmanager get-secret-value --secret-id "$(setting secret_arn)" --query SecretString --output text; }

own_zone() { metadata placement/availability-zone; }

own_address() { metadata local-ipv4; }

fleet_addresses() {
  aws ec2 describe-instances --output json --filters \
    "Name=tag:aws:autoscaling:groupName,Values=$(setting group)" Name=instance-state-name,Values=pending,running |
    jq -r '[.Reservations[].Instances[]] | sort_by(.LaunchTime, .InstanceId) | .[].PrivateIpAddress // empty'
}
