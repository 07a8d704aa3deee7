# The members of a mesh, in an Auto Scaling group. Its guests are in guests.tf.

terraform {
  required_version = ">= 1.6"

  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws", version = "~> 6.0" }
  }
}

data "aws_partition" "this" {}

data "aws_subnet" "first" {
  id = var.subnet_ids[0]
}

locals {
  settings = {
    binary_url = "s3://${var.binary.bucket}/${var.binary.key}"
    secret_arn = var.secret_arn
    group      = var.name
  }

  on_demand_percentage = var.on_demand_peers == null ? 100 : 0
}

module "machine" {
  source        = "../machine"
  cloud         = "aws"
  cloud_script  = file("${path.module}/cloud.sh")
  binary_sha256 = var.binary.sha256
  options       = var.options
  settings      = local.settings
}

resource "aws_security_group" "peers" {
  name_prefix = "${var.name}-"
  description = "Shoal peers"
  vpc_id      = data.aws_subnet.first.vpc_id
}

resource "aws_vpc_security_group_ingress_rule" "peers" {
  security_group_id            = aws_security_group.peers.id
  referenced_security_group_id = aws_security_group.peers.id
  ip_protocol                  = "tcp"
  from_port                    = 7400
  to_port                      = 7400
}

resource "aws_vpc_security_group_egress_rule" "all" {
  security_group_id = aws_security_group.peers.id
  ip_protocol       = "-1"
  cidr_ipv4         = "0.0.0.0/0"
}

resource "aws_iam_role" "peer" {
  name_prefix = "${var.name}-"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "start" {
  role = aws_iam_role.peer.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = "secretsmanager:GetSecretValue", Resource = var.secret_arn },
      { Effect = "Allow", Action = "ec2:DescribeInstances", Resource = "*" },
      {
        Effect   = "Allow"
        Action   = "s3:GetObject"
        Resource = "arn:${data.aws_partition.this.partition}:s3:::${var.binary.bucket}/${var.binary.key}"
      },
    ]
  })
}

# Session Manager is the way in: no port is open for SSH.
resource "aws_iam_role_policy_attachment" "sessions" {
  role       = aws_iam_role.peer.name
  policy_arn = "arn:${data.aws_partition.this.partition}:iam::aws:policy/AmazonSSMManagedInstanceCore"
}

resource "aws_iam_instance_profile" "peer" {
  name_prefix = "${var.name}-"
  role        = aws_iam_role.peer.name
}

resource "aws_launch_template" "peer" {
  name_prefix            = "${var.name}-"
  image_id               = "resolve:ssm:/aws/service/canonical/ubuntu/server/24.04/stable/current/amd64/hvm/ebs-gp3/ami-id"
  vpc_security_group_ids = [aws_security_group.peers.id]
  user_data              = base64encode(module.machine.cloud_init)

  iam_instance_profile {
    arn = aws_iam_instance_profile.peer.arn
  }

  metadata_options {
    http_endpoint = "enabled"
    http_tokens   = "required"
  }

  block_device_mappings {
    device_name = "/dev/sda1"

    ebs {
      volume_size           = var.disk_gib
      volume_type           = "gp3"
      encrypted             = true
      delete_on_termination = true
    }
  }
}

# A new launch template affects only new machines. Add no instance refresh: a peer's data is on its root disk.
resource "aws_autoscaling_group" "peers" {
  name                = var.name
  vpc_zone_identifier = var.subnet_ids
  min_size            = var.peers
  max_size            = var.peers
  # Starts a successor when a machine is at risk, often before its two minutes of notice.
  capacity_rebalance = true

  mixed_instances_policy {
    instances_distribution {
      on_demand_base_capacity                  = coalesce(var.on_demand_peers, 0)
      on_demand_percentage_above_base_capacity = local.on_demand_percentage
      spot_allocation_strategy                 = "price-capacity-optimized"
    }

    launch_template {
      launch_template_specification {
        launch_template_id = aws_launch_template.peer.id
        version            = aws_launch_template.peer.latest_version
      }

      dynamic "override" {
        for_each = var.instance_types

        content {
          instance_type = override.value
        }
      }
    }
  }

  tag {
    key                 = "Name"
    value               = var.name
    propagate_at_launch = true
  }

  timeouts {
    delete = "${var.handover_seconds + 600}s"
  }

  # Replacing the group would delete all data. To destroy the mesh, remove this block.
  lifecycle {
    prevent_destroy = true

    ignore_changes = [
      # Any change of it would replace the group.
      initial_lifecycle_hook,
      # AWS would replace the machines, and nobody may have asked for that.
      mixed_instances_policy[0].instances_distribution[0].on_demand_percentage_above_base_capacity,
    ]

    postcondition {
      condition = self.mixed_instances_policy[0].instances_distribution[0].on_demand_percentage_above_base_capacity == local.on_demand_percentage

      error_message = "Whether on_demand_peers is set cannot change once the group exists. Set it to 0 to keep spot members, or to the number of peers to replace them with on-demand instances. If the group was created without it, leave it out."
    }
  }
}

# The peer sees that the group ends its machine, and leaves meanwhile.
resource "aws_autoscaling_lifecycle_hook" "handover" {
  name                   = "handover"
  autoscaling_group_name = aws_autoscaling_group.peers.name
  lifecycle_transition   = "autoscaling:EC2_INSTANCE_TERMINATING"
  heartbeat_timeout      = var.handover_seconds
  default_result         = "CONTINUE"
}

output "role_name" {
  description = "The peers' IAM role. Attach to it the policies for the buckets that they use."
  value       = aws_iam_role.peer.name
}

output "security_group_id" {
  description = "The peers' security group."
  value       = aws_security_group.peers.id
}
